"""Receives deliveries over HTTP, in an application's ASGI server or in its own. Needs the `server` extra."""

import asyncio
from collections.abc import AsyncGenerator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from http import HTTPStatus
from typing import Final, Self

from starlette.responses import JSONResponse
from starlette.routing import Router
from starlette.types import ASGIApp, Receive, Scope, Send

from seapost.database.urls import Dsn
from seapost.inbox.inbox import Inbox
from seapost.inbox.receiving.receive import keeping_events
from seapost.model.errors import InvalidSetting
from seapost.projections.projection import Projection
from seapost.runtime.deployment.privileges import CONSUMER
from seapost.runtime.http import HttpServer, listen, url_of
from seapost.runtime.keys import trusted_keys
from seapost.runtime.lifecycle.event_loop import Loop, run_worker
from seapost.runtime.lifecycle.logs import follow_log_output
from seapost.runtime.lifecycle.user_code import classify
from seapost.runtime.serving.readiness import Readiness
from seapost.runtime.serving.web_process import shared_monitoring
from seapost.runtime.settings import ReceiverSettings, Settings, resolve_settings
from seapost.runtime.signals import StopSignals, stop_signals
from seapost.runtime.workers.assembly import opened_inboxes, wait_for_database, warn_of_remote_limits
from seapost.runtime.workers.budget import Budget
from seapost.runtime.workers.draining import Drain
from seapost.runtime.workers.route_watch import Code, route_watch
from seapost.runtime.workers.waiting import despite_outage
from seapost.server import receiver
from seapost.server.problems import problem
from seapost.telemetry import logging, metrics
from seapost.telemetry.error_details import showing_details
from seapost.telemetry.log_events import LogEvent
from seapost.transport.headers import NOT_STARTED
from seapost.transport.token import TokenVerifier

ANSWER_SECONDS: Final = 4.0
"""The time after the grace period in which open requests send their answers."""


class Receiver:
    """An ASGI application that applies a dispatcher's deliveries to inboxes.

    Served directly, it opens its pools at startup. Starlette does not start mounted applications, so when mounting it,
    use `lifespan` or `async with receiver` in the parent's lifespan. Until then it answers 503.

    Args:
        inboxes: the consumers to serve.
        dsn: the consumers' database.
        settings: instead of `dsn`. With neither, settings come from the environment and `seapost.toml` at startup.
            `receiver.public_keys` or `public_key_files` must list the dispatcher's key.
        wait_seconds: how long startup waits for the database.
    """

    _is_mounted = True
    """Unless a server starts it, it may be part of a public site, whose visitors must not get its metrics."""

    def __init__(
        self,
        *inboxes: Inbox | Projection,
        dsn: Dsn | None = None,
        settings: Settings | None = None,
        wait_seconds: float = 30.0,
    ) -> None:
        self._inboxes = classify("inboxes", inboxes).inboxes
        self._dsn, self._settings = dsn, settings
        self._wait_seconds = wait_seconds
        self._stack = AsyncExitStack()
        self._app: ASGIApp | None = None
        self._drain = Drain()
        self._warns = True  # once, and not after a start
        self._is_in_lifespan = False

    def run(self, *, loop: Loop | str = Loop.AUTO) -> dict[str, object]:
        """Listen on `receiver.host` and `receiver.port` until SIGTERM or SIGINT. Call it in the main thread.

        Returns:
            The report of `seapost serve --json`. `drained` is false if running handlers were abandoned.
        """
        settings = resolve_settings(self._dsn, self._settings, "consumer")
        return run_worker(run(settings, self._inboxes, wait_seconds=self._wait_seconds), Loop(loop))

    def stop(self) -> None:
        """Start no more handlers, and give running ones `receiver.drain_seconds`. A second call ends that time.

        An ASGI server ends the lifespan only after its requests; call this in the event loop when it begins to stop.
        """
        self._drain.start()
        self._drain.end_requests()

    @property
    def is_drained(self) -> bool:
        """After the receiver has closed: whether every started handler finished."""
        return self._drain.is_complete

    @asynccontextmanager
    async def lifespan(self, _app: object = None) -> AsyncGenerator[None]:
        """Stay open for as long as the parent application runs: `FastAPI(lifespan=receiver.lifespan)`.

        If the database is down, the application starts anyway, and the receiver answers 503 until it is back.
        """
        settings = resolve_settings(self._dsn, self._settings, "consumer")
        _verifier(settings.receiver)  # a missing key is refused in an outage too
        self._warns, self._is_in_lifespan = False, True
        try:
            async with despite_outage(lambda: self, {"consumer": settings.consumer}):
                yield
        finally:
            self._is_in_lifespan = False

    async def __aenter__(self) -> Self:
        if self._app is not None:
            raise RuntimeError("This Receiver is already running.")
        self._warns = False
        settings = resolve_settings(self._dsn, self._settings, "consumer")
        follow_log_output(settings.log.output)
        warn_of_remote_limits(self._inboxes)
        verifier = _verifier(settings.receiver)
        limits = receiver.RequestLimits(**settings.receiver.limits)  # pyright: ignore[reportArgumentType]
        dsn = await wait_for_database(settings.consumer, "consumer", wait_seconds=self._wait_seconds, roles=[CONSUMER])
        async with AsyncExitStack() as stack:
            stack.enter_context(showing_details(enabled=settings.log.error_details))
            receivings = await stack.enter_async_context(
                opened_inboxes(self._inboxes, settings.consumer, dsn, Budget(settings, self._inboxes))
            )
            stack.enter_context(keeping_events(receivings))
            await stack.enter_async_context(route_watch(receivings[0].check.pool, Code(self._inboxes)))
            if settings.maintenance.delete_after_days is not None:
                from seapost.runtime.workers.maintenance import maintaining  # noqa: PLC0415 - loads archives and projections

                await stack.enter_async_context(maintaining(settings))
            if (port := settings.receiver.monitor_port) is not None:
                await asyncio.gather(*(one.sampler.start() for one in receivings))
                obstacles = Readiness(list, receivings).checked
                stack.enter_context(shared_monitoring(settings.monitor.host, port, tuple, obstacles))
            self._app = receiver.create_app(
                receivings, verifier=verifier, settings=limits, has_metrics=not self._is_mounted
            )
            self._drain = Drain(receivings, settings.receiver.drain_seconds)
            stack.push_async_callback(self._drain.wait)
            self._stack = stack.pop_all()
        metrics.worker("receiver", region=settings.monitor.region)
        return self

    async def __aexit__(self, *_: object) -> None:
        self._app = None
        await self._stack.aclose()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Handle one ASGI connection."""
        if scope["type"] == "lifespan":
            self._is_mounted = False
            await Router(lifespan=self.lifespan).lifespan(scope, receive, send)
        elif self._app is None:
            await self._while_closed(scope["path"])(scope, receive, send)
        else:
            await self._app(scope, receive, send)

    def _while_closed(self, path: str) -> ASGIApp:
        """An outage is no reason to restart the process, so the liveness probe passes."""
        if self._is_in_lifespan and path.endswith("/livez"):
            return JSONResponse({"status": "ok"})
        detail = "The receiver is not started; use its lifespan in the application that mounts it."
        if self._is_in_lifespan:
            detail = "The receiver waits for its database."
        elif self._warns:
            self._warns = False
            logging.get_logger("seapost.server").warning(LogEvent.REQUEST_REFUSED, status=503, advice=detail)
        return problem(HTTPStatus.SERVICE_UNAVAILABLE, "not-ready", detail, headers={NOT_STARTED: "1"})


class _Served(Receiver):
    _is_mounted = False


def _verifier(receiver: ReceiverSettings) -> TokenVerifier | None:
    """The verifier of callers' tokens. Running without keys requires an explicit setting."""
    if keys := trusted_keys("receiver.public_key", receiver.public_key_files, receiver.public_keys):
        return TokenVerifier(keys, issuer=receiver.issuer, workloads=receiver.workloads or None)
    if receiver.unauthenticated:
        return None
    raise InvalidSetting(
        "receiver.public_key_files: must list the dispatcher's public key, unless SEAPOST_RECEIVER_PUBLIC_KEYS does; "
        "`seapost init --keys` prints a key pair."
    )


async def run(settings: Settings, inboxes: Sequence[Inbox], *, wait_seconds: float) -> dict[str, object]:
    """Serve until a stop signal arrives, and return the report.

    Raises:
        InvalidSetting: a key is missing or malformed, or the address cannot be listened on.
    """
    consumers = sorted(inbox.name for inbox in inboxes)
    report: dict[str, object] = {"consumers": consumers, "stopped": True}
    app = _Served(*inboxes, settings=settings, wait_seconds=wait_seconds)
    with stop_signals() as orders:
        try:
            report["address"] = await _serve(app, settings.receiver, consumers, orders)
        except asyncio.CancelledError:
            if not orders.count:
                raise
    return {**report, "drained": app.is_drained}


async def _serve(app: Receiver, settings: ReceiverSettings, consumers: list[str], orders: StopSignals) -> str:
    log = logging.get_logger("seapost.server")
    async with app:
        with listen(settings.host, settings.port, setting="receiver.port") as listener:
            address = url_of(listener)
            server = HttpServer(app, drain_seconds=settings.drain_seconds + ANSWER_SECONDS)

            def stop() -> None:
                app.stop()
                server.stop()

            orders.passed_to(stop)
            log.info(LogEvent.SERVER_STARTED, address=address, consumers=consumers)
            await server.serve([listener])
    log.info(LogEvent.SERVER_STOPPED, address=address)
    return address
