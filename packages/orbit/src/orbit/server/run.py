"""The server process: its socket, background loops and shutdown (OPS-03, WSS-14).

On a stop request, the server accepts no new connection or request and finishes running requests and acknowledgements.
It closes the remaining connections after 10 s, or at once on a second stop request. This leaves no partial change: each
change is one transaction, and the client retries with its key or proof.
"""

import asyncio
import resource
import socket
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

from orbit.model.limits import RECOVERY_DELAY_SECONDS, SHUTDOWN_SECONDS
from orbit.server.catalog import LogEvent
from orbit.server.cursors import move_idle_cursors
from orbit.server.http.app import create_app
from orbit.server.http.protocol import ProblemProtocol
from orbit.server.recovery import Recovery
from orbit.server.retention import run_retention
from orbit.server.services import POOL_SIZE_DEFAULT, Services, open_services
from orbit.server.ws.endpoint import EventEndpoint, add_event_endpoint
from orbit.server.ws.options import ws_options
from orbit.tasks.fence import CommitMode
from seapost.internal import BACKLOG, HttpServer, get_logger, listen, metrics, monitoring, url_of

KEEP_ALIVE_SECONDS: Final = 75
HTTP_FILES: Final = 1000
"""Open files that consumers leave to HTTP clients and the process itself; at most a quarter of the limit."""

_log: Final = get_logger("orbit.server")


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerSettings:
    """Settings of a server.

    Attributes:
        port: 0 selects a free port.
        pool_size: maximum database connections.
        role: database role to set on each session.
        commit_mode: whether each result is flushed separately or several share a flush.
        access_log: whether to log every request.
        recovers: whether this process recovers lost attempts every 10 s.
        allowed_origins: browser origins that may open the event connection besides the host itself.
        retention_every_seconds: pause before each round of the retention policy; 0 leaves it to other processes.
        audit_directory: where retention exports audit rows before it deletes them.
        metrics_port: serves `/metrics`, which customers must not see on `port`.
        metrics_names: label metrics with names instead of IDs.
        recovery_delay_seconds: how long the server must have been ready before it recovers attempts.
    """

    dsn: str
    host: str = "127.0.0.1"
    port: int = 8080
    pool_size: int = POOL_SIZE_DEFAULT
    role: str | None = None
    commit_mode: CommitMode = CommitMode.PLAIN
    access_log: bool = True
    recovers: bool = True
    allowed_origins: tuple[str, ...] = ()
    retention_every_seconds: float = 60.0
    audit_directory: Path | None = None
    metrics_port: int | None = None
    metrics_names: bool = False
    recovery_delay_seconds: float = RECOVERY_DELAY_SECONDS

    def __repr__(self) -> str:
        """Omit the connection string."""
        return f"ServerSettings(host={self.host!r}, port={self.port!r})"


class OrbitServer:
    """A server that can be run once. `started` is set when it listens on `address`.

    Attributes:
        abandoned: requests and event connections that were still running when the shutdown stopped waiting.
    """

    def __init__(self, settings: ServerSettings) -> None:
        self._settings = settings
        self._serving: tuple[HttpServer, Services] | None = None
        self._early_stops = 0
        self.started = asyncio.Event()
        self.address = ""
        self.abandoned = 0

    def stop(self) -> None:
        """Start a graceful shutdown; a second call forces it. Call from the event loop's thread."""
        if self._serving is None:
            self._early_stops += 1
            return
        server, services = self._serving
        if not services.stopping:
            _log.info(LogEvent.SERVER_STOPPING)
            # An event connection ends itself at the deadline, before uvicorn gives up on it.
            asyncio.get_running_loop().call_later(SHUTDOWN_SECONDS, self._count_abandoned, server)
        services.stopping = True
        server.stop()

    async def run(self) -> None:
        """Serve until told to stop.

        Raises:
            InvalidSetting: the address cannot be listened on.
        """
        settings = self._settings
        with open_listener(settings) as listening:
            async with open_services(
                settings.dsn,
                pool_size=settings.pool_size,
                role=settings.role,
                commit_mode=settings.commit_mode,
                metrics_names=settings.metrics_names,
                recovery_delay_seconds=settings.recovery_delay_seconds,
            ) as services:
                app = create_app(services, access_log=settings.access_log)
                events = add_event_endpoint(app, services, allowed_origins=settings.allowed_origins)
                self.address = url_of(listening)
                server = HttpServer(
                    app,
                    drain_seconds=SHUTDOWN_SECONDS,
                    http=ProblemProtocol,
                    backlog=BACKLOG,
                    timeout_keep_alive=KEEP_ALIVE_SECONDS,
                    **ws_options(),
                )
                _fit_open_files(events, settings.pool_size)
                server.listening = self.started
                self._serving = server, services
                for _ in range(self._early_stops):
                    self.stop()
                with _monitored(settings, services):
                    _log.info(LogEvent.SERVER_STARTED, address=self.address)
                    await self._serve(server, listening, services)
        if self.abandoned:
            _log.warning(LogEvent.REQUESTS_ABANDONED, count=self.abandoned)
        _log.info(LogEvent.SERVER_STOPPED, address=self.address)

    async def _serve(self, server: HttpServer, listening: socket.socket, services: Services) -> None:
        settings = self._settings
        loops = [asyncio.create_task(move_idle_cursors(services))]
        if settings.recovers:
            loops.append(asyncio.create_task(Recovery(services.tasks.recover).run()))
        if settings.retention_every_seconds:
            retention = run_retention(services, settings.audit_directory, settings.retention_every_seconds)
            loops.append(asyncio.create_task(retention))
        try:
            await server.serve(sockets=[listening])
            self._count_abandoned(server)
        finally:
            for loop in loops:
                loop.cancel()
            await asyncio.gather(*loops, return_exceptions=True)

    def _count_abandoned(self, server: HttpServer) -> None:
        self.abandoned = max(self.abandoned, sum(not task.done() for task in server.server_state.tasks))


def _monitored(settings: ServerSettings, services: Services) -> AbstractContextManager[object]:
    """A thread serves the metrics, and asks this loop for them."""
    if settings.metrics_port is None:
        return nullcontext()
    ask = partial(asyncio.run_coroutine_threadsafe, loop=asyncio.get_running_loop())
    return monitoring(
        settings.host,
        settings.metrics_port,
        tuple,
        lambda: ask(services.readiness.reasons()).result(),
        lambda: metrics.exposition() + ask(services.metrics.exposition()).result(),
        setting="--metrics-port",
    )


def _fit_open_files(events: EventEndpoint, pool_size: int) -> None:
    """Admit no more consumers than the limit of open files allows, which `HttpServer` has raised as far as it can."""
    files, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    database_files = 2 * pool_size  # a connection holds a duplicate of its socket
    left = files - database_files - min(HTTP_FILES, files // 4)
    if files != resource.RLIM_INFINITY and left < events.connections_max:
        needed = events.connections_max + database_files + HTTP_FILES
        hint = f"raise the hard limit of open files to {needed} to serve {events.connections_max} consumers"
        events.connections_max = max(left, 1)
        _log.warning(LogEvent.CONNECTIONS_LIMITED, connections_max=events.connections_max, open_files=files, hint=hint)


def open_listener(settings: ServerSettings) -> socket.socket:
    """Open the socket that the server listens on."""
    return listen(settings.host, settings.port)
