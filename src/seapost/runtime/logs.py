"""Log setup for worker processes."""

from __future__ import annotations

from seapost.telemetry import logging
from seapost.telemetry.libraries import adopt_library_logs


def configure_logging(level: str = "info") -> None:
    """Set Seapost's log level, and write psycopg's warnings as JSON too. `debug` adds exception messages."""
    logging.configure(level)
    adopt_library_logs()
