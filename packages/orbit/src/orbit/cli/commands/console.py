"""`orbit console`."""

from typing import Annotated, Final

import typer

from orbit.cli.exit_codes import ExitCode
from orbit.cli.options import DsnOption, JsonOption, dsn_of
from seapost import console as shell
from seapost import internal
from seapost.internal import adopt_library_logs, logging

PORT: Final = 8471


def console(
    host: internal.HostOption = "127.0.0.1",
    port: internal.PortOption = PORT,
    allow_host: internal.AllowHostOption = None,
    prefix: internal.PrefixOption = "",
    allow_actions: internal.ActionsOption = False,
    allow_payloads: internal.PayloadsOption = False,
    role: Annotated[
        str | None,
        typer.Option("--role", metavar="ROLE", help="Database role to set on each session, e.g. orbit_auditor."),
    ] = None,
    dsn: DsnOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Serve the web console: queues, tasks and subscriptions.

    Prints a login link. Set SEAPOST_CONSOLE_TOKEN to choose the token. The database login needs `orbit_auditor`, or
    `orbit_operator` for payloads and actions.
    """
    internal.require_extra()
    from orbit.console import create_console  # noqa: PLC0415 - needs the extra

    logging.configure("warning")
    adopt_library_logs()
    access = shell.Access(actions=allow_actions, payloads=allow_payloads, hosts=allow_host)
    app = create_console(dsn_of(dsn), access=access, prefix=prefix, role=role)
    shell.serve(app, host=host, port=port, as_json=as_json)
    return ExitCode.DONE
