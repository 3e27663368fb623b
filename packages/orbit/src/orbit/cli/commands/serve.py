"""`orbit serve`: run the HTTP and WebSocket server on one database."""

import asyncio
import gc
from typing import Annotated

import typer

from orbit.cli.exit_codes import ExitCode
from orbit.cli.options import AuditDirectoryOption, DsnOption, JsonOption, dsn_of
from orbit.tasks.fence import CommitMode
from seapost.internal import LogLevelOption, Output, adopt_library_logs, logging, require_extras
from seapost.runtime.signals import stop_signals

POOL_SIZE_DEFAULT = 8
GC_THRESHOLD = 20_000
"""At Python's default, collections take a third of the server's time while thousands of consumers connect."""

CommitOption = Annotated[
    CommitMode,
    typer.Option(
        "--commit",
        help=(
            "Commit mode: plain flushes each result; fenced shares one WAL flush among several. Both flush "
            "before returning a receipt."
        ),
    ),
]
RetentionEveryOption = Annotated[
    int,
    typer.Option(
        "--retention-every",
        min=0,
        max=86_400,
        metavar="SECONDS",
        help="Interval for applying the retention policy; 0 leaves it to other processes.",
    ),
]
MetricsPortOption = Annotated[
    int | None,
    typer.Option("--metrics-port", min=1, max=65_535, help="Private port for /metrics, which needs no token."),
]
MetricsNamesOption = Annotated[bool, typer.Option("--metrics-names", help="Label metrics with names instead of IDs.")]
OriginOption = Annotated[
    list[str] | None,
    typer.Option(
        "--allow-origin",
        metavar="ORIGIN",
        help="Browser origin allowed to open a WebSocket, e.g. https://a.example; repeatable.",
    ),
]
AccessLogOption = Annotated[
    bool, typer.Option("--access-log/--no-access-log", help="Log requests; empty claims only at the level debug.")
]


def serve(
    host: Annotated[str, typer.Option("--host", help="Address to listen on.")] = "127.0.0.1",
    port: Annotated[
        int, typer.Option("--port", min=0, max=65_535, help="Port to listen on; 0 selects a free port.")
    ] = 8080,
    commit: CommitOption = CommitMode.PLAIN,
    pool_size: Annotated[
        int, typer.Option("--pool-size", min=1, max=1000, help="Maximum database connections.")
    ] = POOL_SIZE_DEFAULT,
    role: Annotated[
        str | None,
        typer.Option("--role", metavar="ROLE", help="Database role to set on each session, e.g. orbit_server."),
    ] = None,
    allow_origin: OriginOption = None,
    access_log: AccessLogOption = True,
    dsn: DsnOption = None,
    as_json: JsonOption = False,
    log_level: LogLevelOption = None,
    audit_directory: AuditDirectoryOption = None,
    retention_every: RetentionEveryOption = 60,
    metrics_port: MetricsPortOption = None,
    metrics_names: MetricsNamesOption = False,
) -> ExitCode:
    """Run the HTTP and WebSocket server.

    The server starts even if the database is unreachable. It logs JSON to standard error.

    SIGTERM or SIGINT starts a graceful shutdown: the server stops accepting requests, claims and connections, finishes
    running requests and tells consumers to reconnect. After 10 seconds or a second signal, it closes the remaining
    connections; each of their transactions commits whole or rolls back, and their leases expire. The exit code is 1 if
    that cut a request or an event connection short, and otherwise 0.
    """
    address = dsn_of(dsn)
    require_extras("`orbit serve`", "server")
    from orbit.server.run import OrbitServer, ServerSettings  # noqa: PLC0415 - needs the extra `server`

    logging.configure(log_level or "info")
    adopt_library_logs()
    settings = ServerSettings(
        dsn=address,
        host=host,
        port=port,
        pool_size=pool_size,
        role=role,
        commit_mode=commit,
        access_log=access_log,
        allowed_origins=tuple(allow_origin or ()),
        audit_directory=audit_directory,
        retention_every_seconds=retention_every,
        metrics_port=metrics_port,
        metrics_names=metrics_names,
    )

    async def run() -> OrbitServer:
        server = OrbitServer(settings)
        with stop_signals() as orders:
            orders.passed_to(server.stop)
            await server.run()
        return server

    gc.set_threshold(GC_THRESHOLD)
    server = asyncio.run(run())
    text = f"stopped; requests cut short: {server.abandoned}" if server.abandoned else "stopped"
    Output(as_json=as_json).emit({"served": server.address, "abandoned": server.abandoned}, text)
    return ExitCode.FAILED if server.abandoned else ExitCode.DONE
