"""A real HTTP server around an ASGI application, which listens before anybody can ask."""

from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager

from starlette.types import ASGIApp

from seapost.runtime.http import HttpServer, listen


@asynccontextmanager
async def listening_at(app: ASGIApp) -> AsyncGenerator[str]:
    """Serve an application on a loopback port; gives its base URL."""
    with listen() as listener:
        async with HttpServer(app, drain_seconds=5, ws="none").running(listener) as url:
            yield url
