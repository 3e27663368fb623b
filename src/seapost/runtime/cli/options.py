"""Options and arguments shared by several commands, for consistent names and help texts."""

from enum import StrEnum
from pathlib import Path
from typing import Annotated
from uuid import UUID

import typer

from seapost.runtime.lifecycle.event_loop import Loop
from seapost.runtime.lifecycle.identity import actor_name as actor_name  # noqa: PLC0414 - re-exported


class LogLevel(StrEnum):
    """The values of `--log-level`."""

    DEBUG = "debug"
    INFO = "info"
    WARNING = "warning"
    ERROR = "error"


LogLevelOption = Annotated[
    LogLevel | None,
    typer.Option(
        "--log-level",
        case_sensitive=False,
        help="Minimum log level; by default info. debug adds exception messages, which may contain application data.",
    ),
]
LoopOption = Annotated[
    Loop,
    typer.Option("--loop", help="Event loop. auto uses uvloop unless the application has configured asyncio itself."),
]
JsonOption = Annotated[bool, typer.Option("--json", help="Write only JSON to standard output.")]
ConfigOption = Annotated[
    Path | None,
    typer.Option("--config", metavar="FILE", help="TOML settings file; by default seapost.toml, if it exists."),
]
DsnOption = Annotated[
    str | None,
    typer.Option(
        "--dsn",
        metavar="DSN",
        help="Database connection string. Put passwords in SEAPOST_DATABASE_DSN or PGPASSWORD to keep them out of "
        "the process list.",
    ),
]
ConsumerOption = Annotated[
    bool, typer.Option("--consumer", help="Use the \\[consumer] database instead of the outbox database.")
]
ActorOption = Annotated[
    str | None,
    typer.Option("--actor", metavar="NAME", help="Name to record in the audit log; by default the OS user."),
]
AppArgument = Annotated[
    str, typer.Argument(metavar="APP", help="module:attribute of an Application, for instance shop.events:application.")
]
EventArgument = Annotated[UUID, typer.Argument(metavar="EVENT_ID", help="Event ID.")]
DestinationArgument = Annotated[str, typer.Argument(metavar="DESTINATION", help="Name of the destination.")]
LimitOption = Annotated[int, typer.Option("--limit", min=1, max=1_000, help="Maximum rows to show.")]
