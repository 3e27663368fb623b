"""`seapost consume`: runs inboxes that receive their deliveries through a broker."""

from typing import Annotated

import typer

from seapost import runtime
from seapost.runtime.cli.exit_codes import ABANDONED, ExitCode
from seapost.runtime.cli.options import ConfigOption, JsonOption, LogLevelOption, LoopOption
from seapost.runtime.cli.output import Output
from seapost.runtime.lifecycle.event_loop import Loop
from seapost.runtime.lifecycle.user_code import load_inboxes
from seapost.runtime.settings import load_settings


def consume(
    application: Annotated[
        list[str], typer.Argument(metavar="APP...", help="module:attribute of an Inbox, a Projection or a list.")
    ],
    url: Annotated[
        str | None, typer.Option("--url", metavar="URL", help="Broker; overrides destinations.NAME.url.")
    ] = None,
    dsn: Annotated[
        str | None, typer.Option("--dsn", metavar="DSN", help="Consumer database; overrides consumer.dsn.")
    ] = None,
    wait: Annotated[
        float, typer.Option("--wait", min=0, max=3600, help="Seconds to wait for the database and broker at startup.")
    ] = 30.0,
    config: ConfigOption = None,
    as_json: JsonOption = False,
    log_level: LogLevelOption = None,
    loop: LoopOption = Loop.AUTO,
) -> ExitCode:
    """Serve inboxes from a broker such as NATS, applying each event once and returning its receipt.

    Any number of these processes can share a destination. Set monitor.port for health checks and metrics.

    After SIGTERM or SIGINT no handler starts, and running ones have receiver.drain_seconds to finish. A second signal
    cancels them. The exit code is 0, 9 if a handler was abandoned, or 1 if one hangs.
    """
    inboxes = [inbox for name in application for inbox in load_inboxes(name)]
    settings = load_settings(
        file=config,
        flags={("consumer", "dsn"): dsn, ("log", "level"): log_level and log_level.value},
        destinations=tuple(inbox.destination for inbox in inboxes),
    )
    runtime.configure_logging(settings.log.level, output=settings.log.output)
    report = runtime.Consumer(*inboxes, url=url, settings=settings, wait_seconds=wait).run(loop=loop)
    Output(as_json=as_json).emit(report, "stopped" if report["drained"] else ABANDONED)
    return ExitCode.DONE if report["drained"] else ExitCode.NOT_DRAINED
