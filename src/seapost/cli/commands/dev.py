"""`seapost dev`: runs an application's routes and inboxes during development."""

from __future__ import annotations

from typing import Annotated

import typer

from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.options import ConfigOption, DsnOption, JsonOption


def dev(
    targets: Annotated[
        list[str],
        typer.Argument(metavar="APP...", help="Python file, module or module:attribute with Applications and Inboxes."),
    ],
    reload: Annotated[bool, typer.Option("--reload/--no-reload", help="Restart when a Python file changes.")] = True,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Run an application for development: migrate, apply its routes and deliver to its inboxes.

    Uses the configured database, or else an embedded server in .seapost/dev, which other commands and
    seapost.runtime.connect() then find too. Prints each delivery, and full tracebacks that can show application data.
    """
    from seapost.runtime.development import develop  # noqa: PLC0415 - loads the dispatcher

    develop(targets, dsn=dsn, config=config, reload=reload, as_json=as_json)
    return ExitCode.DONE
