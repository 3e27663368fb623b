"""Options that several commands share."""

import sys
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated

import typer

from seapost.internal import JsonOption, adopt_library_logs, logging

__all__ = ["ConfigOption", "JsonOption", "WaitOption", "YesOption", "can_ask", "confirm", "parse_time", "start_logging"]

ConfigOption = Annotated[
    Path | None,
    typer.Option("--config", metavar="FILE", help="TOML settings file. Default: oceanway.toml, if it exists."),
]
YesOption = Annotated[bool, typer.Option("--yes", help="Do not ask.")]
WaitOption = Annotated[
    float, typer.Option("--wait", min=0, max=3600, help="Seconds to wait for the database at startup.")
]


def start_logging(level: str | None) -> None:
    """Apply `--log-level` to OceanWay's logs and those of its libraries."""
    logging.configure(level or "info")
    adopt_library_logs()


def parse_time(text: str) -> datetime:
    """A day or a time, in UTC unless it has an offset."""
    value = datetime.fromisoformat(text)
    return value if value.tzinfo else value.replace(tzinfo=UTC)


def can_ask() -> bool:
    """Whether the command runs on a terminal."""
    return sys.stdin.isatty() and sys.stderr.isatty()


def confirm(question: str) -> bool:
    """Ask on a terminal, and end the command unless the answer is yes. Returns whether it could ask."""
    return can_ask() and typer.confirm(question, abort=True, err=True)
