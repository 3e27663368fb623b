"""`seapost serve`: runs the HTTP receiver for a consumer's inboxes."""

from typing import Annotated

import typer

from seapost import runtime
from seapost.model.extras import require_extras
from seapost.runtime.cli.exit_codes import ABANDONED, ExitCode
from seapost.runtime.cli.options import ConfigOption, JsonOption, LogLevelOption, LoopOption
from seapost.runtime.cli.output import Output
from seapost.runtime.lifecycle.event_loop import Loop
from seapost.runtime.lifecycle.user_code import load_inboxes
from seapost.runtime.settings import load_settings


def serve(
    application: Annotated[
        list[str], typer.Argument(metavar="APP...", help="module:attribute of an Inbox, a Projection or a list.")
    ],
    host: Annotated[str | None, typer.Option("--host", help="Address to listen on.")] = None,
    port: Annotated[int | None, typer.Option("--port", min=0, max=65_535, help="Port; 0 picks a free port.")] = None,
    dsn: Annotated[
        str | None, typer.Option("--dsn", metavar="DSN", help="Consumer database; overrides consumer.dsn.")
    ] = None,
    wait: Annotated[
        float, typer.Option("--wait", min=0, max=3600, help="Seconds to wait for the database at startup.")
    ] = 30.0,
    config: ConfigOption = None,
    as_json: JsonOption = False,
    log_level: LogLevelOption = None,
    loop: LoopOption = Loop.AUTO,
) -> ExitCode:
    """Serve inboxes over HTTP, applying each event once and returning its receipt.

    SIGTERM or SIGINT starts a graceful shutdown: the server accepts no more requests, starts no more handlers, and
    gives running ones receiver.drain_seconds to finish. A second signal cancels them and rolls back their
    transactions. The exit code is 0, 9 if a handler was abandoned, or 1 if one hangs.

    Up to consumer.pool_size (16) handler transactions run at a time, on connections opened on demand.
    """
    settings = load_settings(
        file=config,
        flags={
            ("receiver", "host"): host,
            ("receiver", "port"): port,
            ("consumer", "dsn"): dsn,
            ("log", "level"): log_level and log_level.value,
        },
    )
    runtime.configure_logging(settings.log.level, output=settings.log.output)
    require_extras("`seapost serve`", "server")
    inboxes = [inbox for name in application for inbox in load_inboxes(name)]
    report = runtime.Receiver(*inboxes, settings=settings, wait_seconds=wait).run(loop=loop)
    Output(as_json=as_json).emit(report, "stopped" if report["drained"] else ABANDONED)
    return ExitCode.DONE if report["drained"] else ExitCode.NOT_DRAINED
