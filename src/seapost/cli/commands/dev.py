"""`seapost dev`: runs an application's routes and inboxes during development."""

from contextlib import AbstractContextManager
from functools import partial
from typing import Annotated

import typer

from seapost import console as web
from seapost.console.command import PORT, PayloadsOption, require_extra
from seapost.model.extras import require_extras
from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.options import ConfigOption, DsnOption, JsonOption
from seapost.runtime.settings import Settings, load_settings


def dev(
    targets: Annotated[
        list[str],
        typer.Argument(metavar="APP...", help="Python file, module or module:attribute with Applications and Inboxes."),
    ],
    reload: Annotated[bool, typer.Option("--reload/--no-reload", help="Restart when a Python file changes.")] = True,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
    console: Annotated[bool, typer.Option("--console/--no-console", help="Serve the web console on loopback.")] = True,
    console_port: Annotated[
        int, typer.Option("--console-port", min=0, max=65_535, help="The console's port; if it is taken, a free one.")
    ] = PORT,
    actions: Annotated[
        bool, typer.Option("--allow-actions/--no-allow-actions", help="Allow changes from the console.")
    ] = True,
    payloads: PayloadsOption = False,
) -> ExitCode:
    """Run an application for development: migrate, apply its routes and deliver to its inboxes.

    Uses the configured database, or else an embedded server in .seapost/dev, which other commands and
    seapost.runtime.connect() then find too. Prints each delivery, and full tracebacks that can show application data.
    With the embedded server, the console shows payloads and error messages too.
    """
    from seapost.runtime.lifecycle.development import develop  # noqa: PLC0415 - loads the dispatcher

    database = load_settings(file=config, flags={("database", "dsn"): dsn}).database
    require_extras("`seapost dev`", *(["reload"] if reload else []), *([] if database.dsn else ["embedded"]))
    payloads = payloads or not database.dsn
    start = partial(_console, port=console_port, actions=actions, payloads=payloads) if console else None
    develop(targets, dsn=dsn, config=config, reload=reload, as_json=as_json, console=start)
    return ExitCode.DONE


def _console(settings: Settings, *, port: int, actions: bool, payloads: bool) -> AbstractContextManager[str]:
    require_extra()
    from seapost.console.serving import serving_in_background  # noqa: PLC0415 - needs the extra

    app = web.create_console(settings=settings, access=web.Access(actions=actions, payloads=payloads))
    return serving_in_background(app, port=port)
