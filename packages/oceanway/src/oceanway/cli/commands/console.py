"""`oceanway console`, and the console of `oceanway up`."""
# ruff: noqa: PLC0415

from contextlib import AbstractContextManager, nullcontext
from typing import Annotated, Final

import typer

from oceanway.cli.commands.timeline import Audience
from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.options import ConfigOption, JsonOption, start_logging
from oceanway.installation.settings import Settings, load_settings
from seapost import console as shell
from seapost import internal
from seapost.errors import InvalidSetting
from seapost.internal import Output

PORT: Final = 8472


def console(
    host: internal.HostOption = "127.0.0.1",
    port: internal.PortOption = PORT,
    allow_host: internal.AllowHostOption = None,
    prefix: internal.PrefixOption = "",
    audience: Annotated[
        Audience,
        typer.Option("--as", metavar="ROLE", help="operator sees all pages; support and auditor, redacted timelines."),
    ] = Audience.OPERATOR,
    allow_actions: internal.ActionsOption = False,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Serve the web console: balances, spend, runs, cases and outboxes. Its only action decides a call in review.

    Prints a login link. Set SEAPOST_CONSOLE_TOKEN to choose the token.
    """
    internal.require_extra()
    from oceanway.console import create_console

    settings = load_settings(config)
    start_logging("warning")
    access = shell.Access(hosts=allow_host, actions=allow_actions)
    app = create_console(settings, access=access, audience=audience, prefix=prefix)
    shell.serve(app, host=host, port=port, as_json=as_json)
    return ExitCode.DONE


def in_background(
    settings: Settings, port: int, output: Output, *, actions: bool
) -> AbstractContextManager[str | None]:
    """Serve on loopback during the block, and yield the login link; None if the extra is missing."""
    try:
        internal.require_extra()
    except InvalidSetting as missing:
        output.note(str(missing))
        return nullcontext()
    from oceanway.console import create_console

    return internal.serving_in_background(create_console(settings, access=shell.Access(actions=actions)), port=port)
