"""Log setup for worker processes."""

import sys
from contextlib import suppress
from io import TextIOWrapper
from typing import Literal, cast

from seapost.telemetry import logging
from seapost.telemetry.libraries import adopt_library_logs, adopt_own_connections


def configure_logging(level: str = "info", *, output: Literal["json", "python"] = "json") -> None:
    """Set Seapost's log level and output, and add psycopg's warnings to its log.

    Args:
        level: `debug` adds exception messages.
        output: `python` sends the log to the `logging` module instead of standard error.
    """
    if output not in ("json", "python"):
        raise ValueError(f"The log output must be json or python, not {output!r}")
    logging.configure(level)
    follow_log_output(output)
    adopt_library_logs()


def follow_log_output(output: str) -> None:
    """Apply `log.output` inside an application's own process, whose log level stays as it is.

    Standard output becomes line-buffered, or a job's `print` would wait in the buffer, where a kill loses it.
    """
    if isinstance(sys.stdout, TextIOWrapper):
        with suppress(OSError, ValueError):  # it is closed
            cast("TextIOWrapper", sys.stdout).reconfigure(line_buffering=True)
    adopt_own_connections()
    if output == "python":
        logging.use_python_logging()
