"""Hosts an ASGI application on uvicorn. Needs the `server` extra."""

import asyncio
import socket
from collections.abc import AsyncGenerator, Generator, Iterable
from contextlib import asynccontextmanager, contextmanager, suppress
from typing import Any, Final

import uvicorn
from starlette.types import ASGIApp
from uvicorn.protocols.http.h11_impl import H11Protocol

from seapost.runtime.serving.open_files import admits_client, raise_limit
from seapost.runtime.serving.sockets import BACKLOG, listen, url_of

__all__ = ["BACKLOG", "HttpServer", "listen", "url_of"]

TICK_SECONDS: Final = 1.0
"""The resolution of the `Date` header."""


async def stop_accepting(descriptors: Iterable[int]) -> None:
    """Call this before closing an asyncio server, which leaks a connection that it has accepted but not yet set up."""
    loop = asyncio.get_running_loop()
    if isinstance(loop, asyncio.SelectorEventLoop):
        for descriptor in descriptors:
            if descriptor >= 0:
                loop.remove_reader(descriptor)
        for _ in range(2):  # one iteration of the loop builds the transport, and the next connects the protocol
            await asyncio.sleep(0)


class _SparingProtocol(H11Protocol):
    """Disconnects a client that has got one of the last files. uvloop accepts without asking the listening socket."""

    def connection_made(self, transport: asyncio.Transport) -> None:
        super().connection_made(transport)
        if not admits_client(transport.get_extra_info("socket").fileno()):
            transport.abort()


class HttpServer(uvicorn.Server):
    """A uvicorn server that leaves signals and logging to its caller.

    Creating one raises the process's soft limit of open files to the hard one.

    Args:
        drain_seconds: grace period for running requests after `stop`.
        options: further arguments of `uvicorn.Config`.

    Attributes:
        listening: set once the server accepts connections.
    """

    def __init__(self, app: ASGIApp, *, drain_seconds: float = 20.0, **options: Any) -> None:
        raise_limit()
        defaults: dict[str, Any] = {
            "access_log": False,
            "backlog": BACKLOG,
            # uvicorn prefers httptools if it is installed, but then limits neither the URL nor the headers.
            "http": _SparingProtocol,
            "lifespan": "off",
            "log_config": None,
            "server_header": False,
            "timeout_graceful_shutdown": max(1, round(drain_seconds)),
        }
        self._should_exit = False
        self._exiting = asyncio.Event()
        self._loop: asyncio.AbstractEventLoop | None = None
        config = uvicorn.Config(app, **defaults | options)
        self._needs_ticks = bool(config.date_header or config.callback_notify or config.limit_max_requests)
        super().__init__(config)
        self.listening = asyncio.Event()

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        """Start accepting connections."""
        await super().startup(sockets)
        self.listening.set()

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        """Stop, and also close the connections that were accepted a moment ago."""
        await stop_accepting(one.fileno() for one in sockets or ())
        await super().shutdown(sockets)

    @property
    def should_exit(self) -> bool:
        """Whether a shutdown was requested. Any thread may set it."""
        return self._should_exit

    @should_exit.setter
    def should_exit(self, value: bool) -> None:  # pyright: ignore[reportIncompatibleVariableOverride]
        self._should_exit = value
        if value and (loop := self._loop) is not None:
            with suppress(RuntimeError):  # the loop has closed
                loop.call_soon_threadsafe(self._exiting.set)

    async def main_loop(self) -> None:
        """Wait for a shutdown, for which uvicorn's own loop polls ten times a second."""
        self._loop = asyncio.get_running_loop()
        while not await self.on_tick(0):
            with suppress(TimeoutError):
                async with asyncio.timeout(TICK_SECONDS if self._needs_ticks else None):
                    await self._exiting.wait()
            self._exiting.clear()

    @contextmanager
    def capture_signals(self) -> Generator[None]:
        """Install no signal handlers."""
        yield

    def stop(self) -> None:
        """Start a graceful shutdown. A second call stops waiting for running requests."""
        self.force_exit = self.should_exit
        self.should_exit = True

    @asynccontextmanager
    async def running(self, listener: socket.socket) -> AsyncGenerator[str]:
        """Serve in a background task while the block runs, and yield the base URL."""
        serving = asyncio.create_task(self.serve([listener]))
        serving.add_done_callback(lambda _: self.listening.set())
        try:
            await self.listening.wait()
            if serving.done():
                serving.result()
            yield url_of(listener)
        finally:
            self.should_exit = True
            await serving
