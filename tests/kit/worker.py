"""The processes that the fault tests start and kill: a dispatcher, a consumer behind HTTP, producers.

They run the product as it is, with crash points around its seams; `tests.kit.processes` forks them.
"""

import asyncio
import itertools
import signal
import sys
import time
from collections.abc import AsyncGenerator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from datetime import datetime, timedelta, tzinfo
from pathlib import Path
from types import ModuleType
from typing import Any, Final

from seapost.database.pool import RoleTimeouts, open_pool, open_sync_pool
from seapost.dispatcher.destination import OpenDestination
from seapost.dispatcher.dispatcher import Dispatcher
from seapost.dispatcher.settings import DestinationSettings, DispatcherSettings, pool_size
from seapost.inbox.effects import ownership
from seapost.inbox.receiving.receive import Receiving
from seapost.runtime.http import HttpServer, listen
from seapost.server.receiver import create_app
from seapost.transport.address import AddressPolicy
from seapost.transport.http import HttpLimits, HttpTransport
from seapost.transport.inprocess import InProcessTransport
from seapost.transport.protocol import Transport
from tests.kit import feeder, handlers, producer
from tests.kit.broker import Deployment
from tests.kit.crash import PointedTransport, Points
from tests.kit.handlers import RecordedReceiving
from tests.kit.orders import Order

HOST: Final = "127.0.0.1"

LINE: Final = DestinationSettings(
    name="any",
    lease_seconds=1.0,
    timeout_seconds=20.0,
    backoff_min_seconds=0.02,
    backoff_base_seconds=0.05,
    backoff_max_seconds=0.2,
    retry_after_max_seconds=0.2,
    breaker_open_seconds=0.1,
    sweep_seconds=0.1,
)
PROCESS: Final = DispatcherSettings(recover_every_seconds=0.05, poll_seconds=(0.005, 0.05), drain_seconds=5.0)
OWNER_LEASE_SECONDS: Final = 5.0
PATIENT: Final = RoleTimeouts(statement_seconds=60.0, lock_seconds=60.0, idle_in_transaction_seconds=60.0)
"""For consumers whose handlers a test holds at a lock."""


def work(order: Order) -> int:
    """Play the ordered part to its end."""
    points = Points(Path(order.report), order.trap)
    points.lay()
    ownership.LEASE_SECONDS = OWNER_LEASE_SECONDS
    if order.clock_shift_seconds:
        _shift_clock(order.clock_shift_seconds)
    match order.part:
        case "dispatcher":
            asyncio.run(_dispatch(order, points))
        case "consumer":
            asyncio.run(_consume(order, points))
        case "producer":
            producer.run(order.source, seed=order.seed, kills=order.kills, say=points.say)
        case "feeder":
            feeder.run(order.source, seed=order.seed, say=points.say)
    points.say("ended")
    return 0


async def _dispatch(order: Order, points: Points) -> None:
    settings = replace(PROCESS, **order.dispatcher_settings)
    lines = [replace(LINE, name=name, **order.destination_settings) for name in order.destinations]
    async with AsyncExitStack() as stack:
        pool = await stack.enter_async_context(
            open_pool(
                order.source,
                part="dispatcher",
                role="seapost_dispatcher",
                role_timeouts=settings.role_timeouts,
                size_max=pool_size(lines),
                wait_seconds=2.0,
            )
        )
        transports = await _transports(order, points, stack)
        dispatcher = Dispatcher(
            pool,
            [_destination(order, line, transports[line.name], points) for line in lines],
            listen_dsn=order.listen or order.source,
            listen_role="seapost_dispatcher",
            owner=order.owner or None,
            settings=settings,
        )
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, dispatcher.stop)
        points.say(f"owner {dispatcher.owner}")
        points.say("ready")
        await dispatcher.run()


def _destination(order: Order, line: DestinationSettings, transport: Transport, points: Points) -> OpenDestination:
    lookup = transport.lookup if order.checks_receipts else None
    return OpenDestination(line, PointedTransport(transport, points), lookup=lookup)


async def _transports(order: Order, points: Points, stack: AsyncExitStack) -> dict[str, Transport]:
    """In-process where the consumers' database is named, else over NATS or HTTP."""
    if order.keys:
        return {name: await stack.enter_async_context(_nats(order, name).transport()) for name in order.destinations}
    if not order.sink:
        policy = AddressPolicy.allowing("127.0.0.0/8")
        limits = HttpLimits(connections_max=order.connections_max)
        transports: dict[str, Transport] = {}
        for name in order.destinations:
            opened = [HttpTransport(url, policy=policy, limits=limits) for url in order.url.split()]
            each = [await stack.enter_async_context(one) for one in opened]
            transports[name] = each[0] if len(each) == 1 else Balancer(each)
        return transports
    receivings = await stack.enter_async_context(_receivings(order, points))
    return {receiving.inbox.destination: InProcessTransport(receiving.receive) for receiving in receivings}


class Balancer:
    """Sends each call to the next receiver, as a load balancer does."""

    def __init__(self, transports: list[Transport]) -> None:
        self._turns = itertools.cycle(transports)

    async def deliver(self, claims, *, timeout_seconds):
        """Pass the call on."""
        return await next(self._turns).deliver(claims, timeout_seconds=timeout_seconds)

    async def aclose(self) -> None:
        """The caller closes the transports."""


def _nats(order: Order, destination: str) -> Deployment:
    return Deployment(Path(order.keys), order.url, destination)


@asynccontextmanager
async def _receivings(order: Order, points: Points) -> AsyncGenerator[list[Receiving]]:
    timeouts = RoleTimeouts(**order.consumer_timeouts) if order.consumer_timeouts else PATIENT
    role: dict[str, Any] = {"role": "seapost_consumer", "role_timeouts": timeouts, "wait_seconds": 2.0, "size_max": 8}
    async with AsyncExitStack() as stack:
        pool = await stack.enter_async_context(open_pool(order.sink, part="inbox", **role))
        sync_pool = stack.enter_context(open_sync_pool(order.sink, part="inbox-threads", **role))
        yield [
            await stack.enter_async_context(
                RecordedReceiving(
                    handlers.open_inbox(name, points, order.sink), pool, sync_pool, worker=order.name, points=points
                )
            )
            for name in order.destinations
        ]


async def _consume(order: Order, points: Points) -> None:
    """A receiver that checks no tokens: nobody else can reach it."""
    async with _receivings(order, points) as receivings:
        app = create_app(receivings, verifier=None)
        stopping = asyncio.Event()
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopping.set)
        if order.keys:
            async with AsyncExitStack() as stack:
                for one in receivings:
                    await stack.enter_async_context(_nats(order, one.inbox.destination).listener(one.receive))
                points.say("ready")
                await stopping.wait()
            return
        with listen(HOST, order.port) as listener:
            async with HttpServer(app, drain_seconds=5, lifespan="auto", ws="none").running(listener):
                points.say("ready")
                await stopping.wait()


def _shift_clock(seconds: float) -> None:
    """Let everything of the product read a clock that is wrong by so much."""
    right = time.time

    class Shown(type):
        def __instancecheck__(cls, instance: object) -> bool:
            return isinstance(instance, datetime)

    class Wrong(datetime, metaclass=Shown):
        @classmethod
        def now(cls, tz: tzinfo | None = None) -> datetime:
            return datetime.now(tz) + timedelta(seconds=seconds)

    def show(module: ModuleType, name: str, value: object) -> None:
        setattr(module, name, value)

    show(time, "time", lambda: right() + seconds)
    for name, module in list(sys.modules.items()):
        if name.startswith("seapost.") and getattr(module, "datetime", None) is datetime:
            show(module, "datetime", Wrong)
