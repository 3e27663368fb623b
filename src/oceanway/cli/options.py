"""Options that several commands share."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from seapost.runtime.cli import JsonOption
from seapost.telemetry import adopt_library_logs, logging

__all__ = ["ConfigOption", "JsonOption", "WaitOption", "start_logging"]

ConfigOption = Annotated[
    Path | None,
    typer.Option("--config", metavar="FILE", help="TOML settings file. Default: oceanway.toml, if it exists."),
]
WaitOption = Annotated[
    float, typer.Option("--wait", min=0, max=3600, help="Seconds to wait for the database at startup.")
]


def start_logging(level: str | None) -> None:
    """Apply `--log-level` to OceanWay's logs and those of its libraries."""
    logging.configure(level or "info")
    adopt_library_logs()
