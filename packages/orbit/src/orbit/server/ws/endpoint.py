"""The endpoint `GET /v1/events/connect`: handshake, then a session (section 16)."""

import asyncio
from collections.abc import Collection
from typing import Final

from starlette.applications import Starlette
from starlette.routing import WebSocketRoute
from starlette.types import Receive, Scope, Send
from uuid_utils import uuid7

from orbit.access.token import TokenDigest
from orbit.model.codes import ErrorCode
from orbit.model.errors import OrbitError
from orbit.model.limits import EVENT_CONNECTIONS_MAX
from orbit.server.catalog import LogEvent
from orbit.server.services import Services
from orbit.server.ws.channel import Channel
from orbit.server.ws.connection import SessionLimits
from orbit.server.ws.handshake import OriginRule, allow_origins, check_request, refuse
from orbit.server.ws.probe import Probe
from orbit.server.ws.session import Session
from orbit.subscriptions.bounds import Bounds
from orbit.wire.frames import PATH
from seapost.internal import get_logger

HANDSHAKES_MAX: Final = 16
"""Handshakes that use the database at once. A burst of them would time out the requests and sessions that follow it."""
HANDSHAKE_SECONDS: Final = 5.0
"""Well below the SDK's timeout, so that a client that has given up never gets a handshake slot."""

_log: Final = get_logger("orbit.server", database_messages=False)


class EventEndpoint:
    """An ASGI application for one WebSocket path.

    Attributes:
        limits: timeouts of its sessions.
        bounds: the lower scan bounds of this process's claims.
        connections_max: maximum open connections; further ones are rejected with SERVICE_BUSY (F59).
        serving: number of connections, including those in their handshake.
    """

    def __init__(self, services: Services, *, limits: SessionLimits, origin_rule: OriginRule) -> None:
        self._services = services
        self._origin_rule = origin_rule
        self._due = Probe(services.deliveries.due, limits.repeat)
        self._denied = Probe(services.deliveries.denied, limits.check)
        self._handshakes = asyncio.Semaphore(HANDSHAKES_MAX)
        self.bounds = Bounds()
        self.limits = limits
        self.connections_max = EVENT_CONNECTIONS_MAX
        self.serving = 0

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Serve one connection. It counts from the start, or a burst would pass the limit while tokens are checked."""
        self.serving += 1
        try:
            token = await self._admit(scope)
        except OrbitError as error:
            await refuse(scope, receive, send, error)
        except Exception as error:  # noqa: BLE001 - clients get no stack trace
            _log.error(LogEvent.SESSION_FAILED, exc_info=error)
            await refuse(scope, receive, send, OrbitError(ErrorCode.INTERNAL))
        else:
            await self._session(scope, receive, send, token).run()
        finally:
            self.serving -= 1

    async def _admit(self, scope: Scope) -> TokenDigest:
        if self._services.stopping:
            raise OrbitError(ErrorCode.SERVER_SHUTTING_DOWN)
        if self.serving > self.connections_max:
            raise OrbitError(ErrorCode.SERVICE_BUSY, "the server has reached its connection limit; try again later")
        if await self._services.readiness.reasons():
            raise OrbitError(ErrorCode.SERVICE_NOT_READY)
        token = check_request(scope, self._origin_rule)
        try:
            async with asyncio.timeout(HANDSHAKE_SECONDS):
                await self._handshakes.acquire()
        except TimeoutError:
            raise OrbitError(ErrorCode.SERVICE_BUSY, "too many consumers are connecting; try again") from None
        try:
            await self._services.database.call("select orbit.access_check_v1(%s, %s)", token.sha256, "events:consume")
        finally:
            self._handshakes.release()
        return token

    def _session(self, scope: Scope, receive: Receive, send: Send, token: TokenDigest) -> Session:
        services = self._services
        return Session(
            Channel(scope, receive, send, write_seconds=self.limits.write),
            token,
            connection_id=f"conn_{uuid7().hex}",
            subscriptions=services.subscriptions,
            deliveries=services.deliveries,
            wakes=services.wakes,
            bounds=self.bounds,
            limits=self.limits,
            due=self._due,
            denied=self._denied,
        )


def add_event_endpoint(
    app: Starlette,
    services: Services,
    *,
    limits: SessionLimits | None = None,
    allowed_origins: Collection[str] = (),
) -> EventEndpoint:
    """Add the endpoint to the application.

    Args:
        app: the application; `ws_options()` gives the uvicorn options that the endpoint needs.
        services: the services of this process.
        limits: session timeouts, for tests.
        allowed_origins: browser origins that may connect besides the host itself, for instance `https://a.example`.
    """
    endpoint = EventEndpoint(services, limits=limits or SessionLimits(), origin_rule=allow_origins(allowed_origins))
    app.router.routes.append(WebSocketRoute(PATH, endpoint, name="events"))
    return endpoint
