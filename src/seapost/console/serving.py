"""Serves a console from a command."""

import asyncio
import socket
from collections.abc import Generator
from contextlib import contextmanager, suppress
from ipaddress import ip_address
from threading import Thread
from typing import Final

from seapost.console.app import Console
from seapost.model.errors import InvalidSetting
from seapost.runtime.cli.output import Output
from seapost.runtime.http import HttpServer, listen, url_of
from seapost.runtime.signals import stop_signals

DRAIN_SECONDS: Final = 3


def serve(console: Console, *, host: str = "127.0.0.1", port: int = 0, as_json: bool = False) -> None:
    """Print the console's link and serve it until SIGINT or SIGTERM."""

    async def run() -> None:
        server = HttpServer(console, drain_seconds=DRAIN_SECONDS, ws="none")
        with listen(host, port, setting="--port") as listener, stop_signals() as orders:
            orders.passed_to(server.stop)
            link = _link(console, listener)
            async with console.lifespan():
                Output(as_json=as_json).emit({"url": link}, f"Console: {link}")
                await server.serve([listener])

    with suppress(asyncio.CancelledError):
        asyncio.run(run())


@contextmanager
def serving_in_background(console: Console, *, host: str = "127.0.0.1", port: int = 0) -> Generator[str]:
    """Serve on a thread with its own event loop, and yield the link. If the port is taken, use a free one."""
    try:
        listener = listen(host, port)
    except InvalidSetting:
        listener = listen(host, 0)
    with listener:
        server = HttpServer(console, drain_seconds=DRAIN_SECONDS, ws="none", lifespan="on")
        thread = Thread(target=lambda: asyncio.run(server.serve([listener])), name="seapost-console", daemon=True)
        thread.start()
        try:
            yield _link(console, listener)
        finally:
            server.stop()
            thread.join(DRAIN_SECONDS * 5)


def _link(console: Console, listener: socket.socket) -> str:
    """A link that logs in if the token is random. A configured token is never printed."""
    if not ip_address(address := listener.getsockname()[0]).is_unspecified:
        console.access.allow_address(address)
    base = url_of(listener).replace("//0.0.0.0:", "//127.0.0.1:").replace("//[::]:", "//[::1]:") + console.prefix
    return f"{base}/login?token={console.access.token}" if console.access.token_is_random else f"{base}/"
