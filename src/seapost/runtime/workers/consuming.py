"""Receives deliveries from a broker, in an application's process or in its own."""

import asyncio
import time
from collections.abc import AsyncGenerator, Sequence
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager
from dataclasses import replace
from typing import Final, Self

from seapost.database.sqlstates import is_unavailable
from seapost.database.urls import Dsn
from seapost.dispatcher.liveness import LoopHeartbeat
from seapost.inbox.inbox import Inbox
from seapost.inbox.receiving.receive import Receiving, keeping_events
from seapost.inbox.receiving.versions import answer_read, by_consumer
from seapost.model.causes import is_in_doubt
from seapost.model.errors import InvalidSetting, SeapostError
from seapost.model.failure import Blame, Failure
from seapost.model.outcome import ErrorCode, Outcome, Retryable
from seapost.model.reference_labels import ROLLED_BACK
from seapost.projections.projection import Projection
from seapost.runtime.deployment.privileges import CONSUMER
from seapost.runtime.lifecycle.event_loop import Loop, freeze_loaded, run_worker
from seapost.runtime.lifecycle.logs import follow_log_output
from seapost.runtime.lifecycle.user_code import classify
from seapost.runtime.serving.monitor import monitoring
from seapost.runtime.serving.readiness import Readiness
from seapost.runtime.serving.sockets import base_url
from seapost.runtime.serving.web_process import refuse_green_thread
from seapost.runtime.settings import AddressSettings, Settings, resolve_settings
from seapost.runtime.signals import stop_signals
from seapost.runtime.workers.assembly import opened_inboxes, wait_for_database, warn_of_remote_limits
from seapost.runtime.workers.budget import Budget
from seapost.runtime.workers.draining import Drain
from seapost.runtime.workers.route_watch import Code, route_watch
from seapost.runtime.workers.transports import Endpoint, factories_of
from seapost.runtime.workers.waiting import PROBE_SECONDS, despite_outage
from seapost.server.probe import Probe
from seapost.telemetry import logging, metrics
from seapost.telemetry.error_details import showing_details
from seapost.telemetry.log_events import LogEvent
from seapost.transport.deadline import UNFINISHED
from seapost.transport.protocol import DeliveryRequest, Listener

_log = logging.get_logger("seapost.consumer")

HEALTH_SECONDS: Final = 2.0
BLOCKED_SECONDS: Final = 60.0


class Consumer:
    """Applies the deliveries that arrive through a broker. Any number of consumers can share a destination.

    `async with consumer` works in the background of the running event loop; `consumer.run()` takes over the process.

    Args:
        inboxes: the inboxes to serve.
        url: the broker. By default each inbox uses the `url` of its destination in the settings.
        dsn: the consumers' database.
        settings: instead of `dsn`. With neither, settings come from the environment and `seapost.toml` at startup.
        wait_seconds: how long startup waits for the database, and then for the broker.
    """

    def __init__(
        self,
        *inboxes: Inbox | Projection,
        url: str | None = None,
        dsn: Dsn | None = None,
        settings: Settings | None = None,
        wait_seconds: float = 30.0,
    ) -> None:
        self._inboxes = classify("inboxes", inboxes).inboxes
        self._names = tuple(sorted({inbox.destination for inbox in self._inboxes}))
        self._url, self._dsn, self._settings = url, dsn, settings
        self._wait_seconds = wait_seconds
        self._stack: AsyncExitStack | None = None
        self._served: list[_Destination] = []
        self._drain = Drain()
        self._readiness: Readiness | None = None

    def run(self, *, loop: Loop | str = Loop.AUTO) -> dict[str, object]:
        """Consume until SIGTERM or SIGINT, with health checks on `monitor.port`. Call it in the main thread.

        Returns:
            The report of `seapost consume --json`. `drained` is false if running handlers were abandoned.
        """
        run_worker(self._run(), Loop(loop))
        consumers = sorted(inbox.name for inbox in self._inboxes)
        return {
            "consumers": consumers,
            "destinations": list(self._names),
            "stopped": True,
            "drained": self._drain.is_complete,
        }

    @asynccontextmanager
    async def lifespan(self, _app: object = None) -> AsyncGenerator[None]:
        """Run for as long as an ASGI application does: `FastAPI(lifespan=consumer.lifespan)`.

        If the database or the broker is down, the application starts anyway, and the consumer follows when it can.
        """
        settings = self._resolved()
        for name in self._names:
            _Destination(name, self._url, settings)  # a wrong setting is refused in an outage too
        async with despite_outage(self._running, {"consumer": settings.consumer}):
            yield

    def problems(self) -> list[str]:
        """Why deliveries cannot arrive or be applied, as `/readyz` reports it. Empty if they can."""
        return ["not running"] if self._readiness is None else self._readiness.problems()

    def _broker_problems(self) -> list[str]:
        return [f"{one.name}: {problem}" for one in self._served if (problem := one.listener.problem())]

    async def __aenter__(self) -> Self:
        await self._start(needs_broker=True)
        return self

    @asynccontextmanager
    async def _running(self) -> AsyncGenerator[None]:
        await self._start(needs_broker=False)
        try:
            yield
        finally:
            await self.__aexit__()

    async def _start(self, *, needs_broker: bool) -> None:
        if self._stack is not None:
            raise RuntimeError("This Consumer is already running.")
        refuse_green_thread("Consumer")
        self._stack = AsyncExitStack()
        try:
            await self._open(self._stack, self._resolved(), needs_broker=needs_broker)
        except BaseException:
            await self.__aexit__()
            raise

    async def __aexit__(self, *_: object) -> None:
        stack, self._stack, self._served = self._stack, None, []
        self._readiness = None
        if stack is not None:
            await stack.aclose()

    def _resolved(self) -> Settings:
        return resolve_settings(self._dsn, self._settings, "consumer", destinations=self._names)

    async def _open(self, stack: AsyncExitStack, settings: Settings, *, needs_broker: bool) -> None:
        follow_log_output(settings.log.output)
        warn_of_remote_limits(self._inboxes)
        served = [_Destination(name, self._url, settings) for name in self._names]
        dsn = await wait_for_database(settings.consumer, "consumer", wait_seconds=self._wait_seconds, roles=[CONSUMER])
        stack.enter_context(showing_details(enabled=settings.log.error_details))
        if settings.maintenance.delete_after_days is not None:
            from seapost.runtime.workers.maintenance import maintaining  # noqa: PLC0415 - loads archives and projections

            await stack.enter_async_context(maintaining(settings))
        receivings = await stack.enter_async_context(
            opened_inboxes(self._inboxes, settings.consumer, dsn, Budget(settings, self._inboxes))
        )
        stack.enter_context(keeping_events(receivings))
        await stack.enter_async_context(route_watch(receivings[0].check.pool, Code(self._inboxes)))
        if settings.monitor.port is not None:
            await asyncio.gather(*(one.sampler.start() for one in receivings))

        readiness = Readiness(self._broker_problems, receivings)
        await stack.enter_async_context(readiness.kept_current())  # before `close`, which must be the first to run
        self._drain = Drain(receivings, settings.receiver.drain_seconds)

        @stack.push_async_callback
        async def close() -> None:
            self._drain.start()
            await asyncio.gather(*(one.listener.aclose(settings.receiver.drain_seconds) for one in served))
            await self._drain.wait()

        for one in served:
            one.start(receivings)
        self._served = served
        deadline = time.monotonic() + (max(self._wait_seconds, 1.0) if needs_broker else PROBE_SECONDS)
        while problems := self._broker_problems():
            if time.monotonic() > deadline:
                break
            await asyncio.sleep(0.02)
        if problems and needs_broker:
            raise SeapostError(f"The broker is not available for {'; '.join(problems)}.")
        self._readiness = readiness
        metrics.worker("receiver", region=settings.monitor.region)

    async def _run(self) -> None:
        with stop_signals() as orders:  # the first signal cancels `_watch`, the second the drain
            try:
                async with self:
                    freeze_loaded()
                    await self._watch()
            except asyncio.CancelledError:
                if not orders.count:
                    raise
        _log.info(LogEvent.SERVER_STOPPED)

    async def _watch(self) -> None:
        """Keep the health checks current until cancelled."""
        monitor, heartbeat = self._resolved().monitor, LoopHeartbeat("consumer", time.monotonic)
        with ExitStack() as stack:
            address, reading = None, stack.enter_context(metrics.PROCESS.reading())
            if monitor.port is not None:
                health = monitoring(monitor.host, monitor.port, lambda: [heartbeat.status()], self.problems)
                address = base_url(monitor.host, stack.enter_context(health))
            _log.info(LogEvent.SERVER_STARTED, address=address, consumers=[inbox.name for inbox in self._inboxes])
            while True:
                heartbeat.expect(BLOCKED_SECONDS)
                reading.healthy("consumer", working=not self.problems(), valid_seconds=BLOCKED_SECONDS)
                await asyncio.sleep(HEALTH_SECONDS)


class _Destination:
    """One destination's listener and inboxes. The listener is built first, so that bad settings fail at once."""

    def __init__(self, name: str, url: str | None, settings: Settings) -> None:
        address = settings.destinations[name].address if name in settings.destinations else AddressSettings()
        endpoint = Endpoint(name, address.model_copy(update={"url": url or address.url}), settings, self._read)
        factories = factories_of(endpoint) if endpoint.url else None
        if factories is None or factories.listener is None:
            raise InvalidSetting(
                f"destinations.{name}.url: must be a broker's URL, such as nats://HOST. For HTTP, use `seapost serve`."
            )
        self.name = name
        self._seconds_max = settings.receiver.handle_seconds
        self._inboxes = by_consumer([])
        self._probe = Probe([])
        self.listener: Listener = factories.listener(endpoint, self._receive, self.is_ready)

    def start(self, receivings: Sequence[Receiving]) -> None:
        self._inboxes = by_consumer(one for one in receivings if one.inbox.destination == self.name)
        self._probe = Probe(one.ready for one in self._inboxes.values())
        self.listener.start()

    async def is_ready(self) -> bool:
        return await self._probe.failure() is None

    async def _read(self, body: bytes) -> bytes:
        return await answer_read(self._inboxes, body)

    async def _receive(self, request: DeliveryRequest) -> Sequence[Outcome]:
        inbox = self._inboxes.get((request.destination, request.consumer_name))
        if inbox is None:
            _log.warning(LogEvent.REQUEST_REFUSED, problem="unknown-consumer", consumer=request.consumer_name)
            return [Retryable(ErrorCode.DEFERRED, "unknown_consumer", 1.0, failure=Failure(Blame.CONSUMER))] * len(
                request.deliveries
            )
        if (limit := self._seconds_max) is not None:
            request = replace(request, timeout_seconds=min(request.timeout_seconds or limit, limit))
        outcomes = await inbox.receive(request)
        if all(isinstance(outcome, Retryable) for outcome in outcomes):
            error = await self._probe.failure()
            if error is not None and (isinstance(error, TimeoutError) or is_unavailable(error)):
                # Otherwise each process of a large group would use up an attempt before it stops pulling.
                reference = logging.new_reference("inbox_unavailable", flag=ROLLED_BACK)
                unstarted = Retryable(ErrorCode.DEFERRED, reference, 1.0, failure=Failure(Blame.CONSUMER))
                return [
                    replace(UNFINISHED, retry_after_seconds=1.0) if is_in_doubt(one) else unstarted for one in outcomes
                ]
        return outcomes
