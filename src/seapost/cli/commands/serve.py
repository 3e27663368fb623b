"""`seapost serve`: the endpoint where a consumer's inboxes take deliveries."""

from __future__ import annotations

import importlib.util
from typing import Annotated

import typer

from seapost.model.errors import InvalidSetting
from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.options import ConfigOption, JsonOption, LogLevelOption
from seapost.runtime.cli.output import Output
from seapost.runtime.event_loop import Loop, LoopOption, run_worker
from seapost.runtime.loading import load_inboxes
from seapost.runtime.settings import load_settings
from seapost.telemetry import logging
from seapost.telemetry.libraries import adopt_library_logs


def serve(
    application: Annotated[
        list[str], typer.Argument(metavar="APP...", help="module:attribute of an Inbox, or of a list of inboxes.")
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

    SIGTERM or SIGINT starts a graceful shutdown: the server stops accepting requests, gives running ones
    receiver.drain_seconds to finish and exits with 0. A second signal cancels them and rolls back their transactions.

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
    logging.configure(settings.log.level)
    adopt_library_logs()
    _require_server()
    inboxes = [inbox for name in application for inbox in load_inboxes(name)]
    from seapost.runtime import serving  # noqa: PLC0415 - needs the extra `server`

    report = run_worker(serving.run(settings, inboxes, wait_seconds=wait), loop)
    Output(as_json=as_json).emit(report, "stopped")
    return ExitCode.DONE


def _require_server() -> None:
    missing = [name for name in ("fastapi", "uvicorn") if importlib.util.find_spec(name) is None]
    if missing:
        raise InvalidSetting(f"`seapost serve` needs {' and '.join(missing)}: install seapost[server].")
