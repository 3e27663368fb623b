"""Liveness and readiness endpoints of a service that has no consumers."""

from __future__ import annotations

import asyncio
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

import psycopg
from starlette.responses import Response

from seapost.internal import is_read_only, problem

if TYPE_CHECKING:
    from starlette.types import Receive, Scope, Send

    from seapost.internal import SyncPool

READY_SECONDS_MAX: Final = 3.0


class Health:
    """Answers `/livez` and `/readyz`."""

    def __init__(self, pool: SyncPool) -> None:
        self._pool = pool
        self._probe: asyncio.Task[bool] | None = None

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Answer one ASGI request."""
        if scope["type"] == "http":
            response = await self._respond(scope["path"])
            await response(scope, receive, send)

    async def _respond(self, path: str) -> Response:
        match path:
            case "/livez":
                return _ok()
            case "/readyz" if await self.is_ready():
                return _ok()
            case "/readyz":
                return problem(HTTPStatus.SERVICE_UNAVAILABLE, "not-ready")
            case _:
                return problem(HTTPStatus.NOT_FOUND, "not-found")

    async def is_ready(self) -> bool:
        """Concurrent requests share one probe, so an unresponsive database blocks only one thread."""
        if self._probe is None or self._probe.done():
            self._probe = asyncio.create_task(asyncio.to_thread(self._is_writable))
        done, _ = await asyncio.wait([self._probe], timeout=READY_SECONDS_MAX)
        return any(probe.result() for probe in done)

    def _is_writable(self) -> bool:
        try:
            with self._pool.connection(timeout=READY_SECONDS_MAX) as connection:
                self._pool.check_connection(connection)
                return not is_read_only(connection)
        except psycopg.Error:
            return False


def _ok() -> Response:
    return Response('{"status":"ok"}', media_type="application/json")
