"""Hosts an ASGI application on uvicorn. Needs the `server` extra."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncGenerator, Generator
from contextlib import asynccontextmanager, contextmanager
from typing import Any

import uvicorn
from starlette.types import ASGIApp

from seapost.runtime.sockets import BACKLOG, listen, url_of

__all__ = ["BACKLOG", "HttpServer", "listen", "url_of"]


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
