"""Hosts an ASGI application on uvicorn. Needs the `server` extra."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncGenerator, Generator
from contextlib import asynccontextmanager, contextmanager
from typing import Any, Final

import uvicorn
from starlette.types import ASGIApp

from seapost.model.errors import InvalidSetting

__all__ = ["HttpServer", "listen", "url_of"]

BACKLOG: Final = 2048


class HttpServer(uvicorn.Server):
    """A uvicorn server that leaves signals and logging to its caller.

    Args:
        drain_seconds: grace period for running requests after `stop`.
        options: further arguments of `uvicorn.Config`.

    Attributes:
        listening: set once the server accepts connections.
    """

    def __init__(self, app: ASGIApp, *, drain_seconds: float = 20.0, **options: Any) -> None:
        defaults: dict[str, Any] = {
            "access_log": False,
            "backlog": BACKLOG,
            # uvicorn prefers httptools if it is installed, but then limits neither the URL nor the headers.
            "http": "h11",
            "lifespan": "off",
            "log_config": None,
            "server_header": False,
            "timeout_graceful_shutdown": max(1, round(drain_seconds)),
        }
        super().__init__(uvicorn.Config(app, **defaults | options))
        self.listening = asyncio.Event()

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        """Start accepting connections."""
        await super().startup(sockets)
        self.listening.set()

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


def listen(host: str = "127.0.0.1", port: int = 0, *, setting: str = "port") -> socket.socket:
    """Open a listening socket; port 0 picks a free port.

    Raises:
        InvalidSetting: the address is unavailable. The message names `setting`.
    """
    try:
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        listener = socket.create_server((host, port), family=family, backlog=BACKLOG)
    except OSError as error:
        raise InvalidSetting(f"{setting}: cannot listen on {host}:{port}: {error.strerror}") from None
    # asyncio sets this only on sockets that name their protocol. Without it a small response can wait 40 ms.
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return listener


def url_of(listener: socket.socket) -> str:
    """The base URL of a listening socket."""
    host, port = listener.getsockname()[:2]
    return f"http://[{host}]:{port}" if ":" in host else f"http://{host}:{port}"
