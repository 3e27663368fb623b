"""`oceanway up` and `oceanway api`."""
# ruff: noqa: PLC0415

import asyncio
import os
from collections.abc import Coroutine
from contextlib import nullcontext
from importlib.util import find_spec
from pathlib import Path
from typing import Annotated, Any

import typer

from oceanway.cli.commands.console import PORT, in_background
from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.options import ConfigOption, JsonOption, WaitOption, start_logging
from oceanway.installation.settings import DEFAULT_FILE, FILE_VARIABLE, load_settings
from seapost.internal import ActionsOption, LogLevelOption, Output
from seapost.runtime.signals import interruptible

HostOption = Annotated[str, typer.Option(help="Address of the API. Put a TLS proxy in front of a public one.")]
PortOption = Annotated[int, typer.Option(min=0, max=65_535, help="Port of the API; 0 picks a free one.")]
MetricsOption = Annotated[int | None, typer.Option(min=1, max=65_535, help="Port for /metrics, /livez and /readyz.")]


def up(
    dsn: Annotated[
        str | None,
        typer.Option("--dsn", metavar="DSN", help="Superuser connection string. Default: an embedded server."),
    ] = None,
    prefix: Annotated[str, typer.Option(metavar="NAME", help="Database name prefix, with --dsn.")] = "oceanway",
    host: HostOption = "127.0.0.1",
    port: PortOption = 8700,
    metrics_port: MetricsOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
    log_level: LogLevelOption = None,
    console: Annotated[bool, typer.Option(help="Serve the web console on 127.0.0.1.")] = True,
    console_port: Annotated[
        int, typer.Option(min=0, max=65_535, help="Port of the console; if taken, a free one.")
    ] = PORT,
    allow_actions: ActionsOption = False,
) -> ExitCode:
    """Set up OceanWay, and run the API, the web console and the whole pipeline in one process.

    Uses the databases in the settings file if it names any. Keys, the embedded server's data and the client's
    credentials are kept in `.oceanway` beside that file. Without --log-level, it logs only warnings and errors.
    """
    from oceanway.client.transport import CREDENTIALS_FILE
    from oceanway.runtime import hosting, local
    from seapost.internal import listen, url_of

    start_logging(log_level or "warning")
    file = Path(config or os.environ.get(FILE_VARIABLE, "").removesuffix("\r") or DEFAULT_FILE).absolute()
    credentials = file.parent / CREDENTIALS_FILE
    output = Output(as_json=as_json)
    with (
        interruptible(),
        listen(host, port, setting="--port") as listener,
        local.open_installation(file, dsn, prefix) as (settings, services),
        in_background(settings, console_port, output, actions=allow_actions) if console else nullcontext() as link,
    ):
        url = url_of(listener)
        local.save_credentials(
            settings, credentials, url.replace("//0.0.0.0:", "//127.0.0.1:").replace("[::]", "[::1]")
        )

        def ready() -> None:
            document = {"url": url, "credentials": credentials, "consoleUrl": link}
            lines = [f"OceanWay is ready at {url}", f"API key: see {credentials}"]
            output.emit(document, *lines, *([f"Console: {link}"] if link else []))

        is_drained = _run(hosting.run(settings, listener, metrics_port=metrics_port, ready=ready, services=services))
    return ExitCode.DONE if is_drained else ExitCode.NOT_DRAINED


def api(
    host: HostOption = "127.0.0.1",
    port: PortOption = 8700,
    metrics_port: MetricsOption = None,
    wait: WaitOption = 30.0,
    config: ConfigOption = None,
    as_json: JsonOption = False,
    log_level: LogLevelOption = None,
) -> ExitCode:
    """Run the HTTP API as a separate process. Any number can run at once."""
    from oceanway.runtime import hosting
    from seapost.internal import listen, url_of

    settings = load_settings(config)
    start_logging(log_level)
    hosting.wait_for_databases(settings, wait)
    with listen(host, port, setting="--port") as listener:
        url, output = url_of(listener), Output(as_json=as_json)
        _run(
            hosting.run(
                settings,
                listener,
                metrics_port=metrics_port,
                ready=lambda: output.emit({"url": url}, f"The API is ready at {url}"),
            )
        )
    return ExitCode.DONE


def _run(main: Coroutine[Any, Any, bool]) -> bool:
    if find_spec("uvloop") is None:  # not available on every platform
        return asyncio.run(main)
    import uvloop

    return uvloop.run(main)
