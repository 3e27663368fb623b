"""`seapost console`: serves the web console."""

from seapost import console as web
from seapost.console.command import (
    PORT,
    ActionsOption,
    AllowHostOption,
    HostOption,
    PayloadsOption,
    PortOption,
    PrefixOption,
    require_extra,
)
from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.options import ActorOption, ConfigOption, DsnOption, JsonOption, LogLevelOption
from seapost.runtime.databases import dsn_of
from seapost.runtime.lifecycle.logs import configure_logging
from seapost.runtime.settings import load_settings


def console(
    host: HostOption = "127.0.0.1",
    port: PortOption = PORT,
    hosts: AllowHostOption = None,
    prefix: PrefixOption = "",
    actions: ActionsOption = False,
    payloads: PayloadsOption = False,
    actor: ActorOption = None,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    log_level: LogLevelOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Serve the web console, read-only and on loopback by default.

    Prints a login link with a random token. Set SEAPOST_CONSOLE_TOKEN to choose the token, which is then not printed.
    """
    require_extra()
    settings = load_settings(
        file=config, flags={("database", "dsn"): dsn, ("log", "level"): log_level and log_level.value}
    )
    access = web.Access(actor=actor, actions=actions, payloads=payloads, hosts=hosts)
    app = web.create_console(settings=settings, access=access, prefix=prefix)
    dsn_of(settings.database)  # a missing setting is an error now; an unreachable database gets an error page
    configure_logging(settings.log.level, output=settings.log.output)
    web.serve(app, host=host, port=port, as_json=as_json)
    return ExitCode.DONE
