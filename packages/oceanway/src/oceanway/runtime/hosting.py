"""Runs the API in this process, alone or with the whole pipeline.

Each part keeps its own login role, signing key and port, so separate processes can run beside it.
"""

import asyncio
import gc
import socket
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, AsyncExitStack, asynccontextmanager, nullcontext
from dataclasses import dataclass, field
from datetime import timedelta
from threading import Event
from typing import Any, Final

from fastapi import FastAPI
from starlette.types import ASGIApp, Receive, Scope, Send

from oceanway.api.app import create_app
from oceanway.api.forwarder import DATABASES, Forwarder
from oceanway.api.stripe_endpoint import StripeEndpoint
from oceanway.installation.layout import WORKS, Database, Kind, process_of
from oceanway.installation.settings import Settings
from oceanway.pipeline.works.activity import Activity
from oceanway.pipeline.works.loop import Pace, WorkLoop, run_loops
from oceanway.runtime import dispatching, serving, working
from oceanway.runtime.composition import events_of, release, trees_used_by
from oceanway.runtime.monitoring import exported
from oceanway.runtime.starting import wait_for_release
from oceanway.upkeep import retention
from seapost.internal import (
    Dispatcher,
    Drain,
    HttpServer,
    Receiving,
    SyncPool,
    deferred_sampling,
    open_pool,
    open_sync_pool,
)
from seapost.runtime.signals import stop_signals

POOL_WAIT_SECONDS: Final = 10.0
_PURGE: Final = Pace(batch=1_000, idle_seconds_min=60, idle_seconds_max=60)


@dataclass(slots=True)
class _Pipeline:
    """The parts that can abandon work at a stop, and the activity of all parts."""

    activity: Activity = field(default_factory=Activity)
    receivings: list[Receiving] = field(default_factory=list[Receiving])
    dispatchers: list[Dispatcher] = field(default_factory=list[Dispatcher])


def wait_for_databases(settings: Settings, wait_seconds: float) -> None:
    """Wait until the databases that the API writes to are reachable and migrated, and check their release."""
    has_stripe = bool(settings.stripe.secrets)
    routes = release(has_stripe=has_stripe)
    for database in DATABASES:
        process, written = process_of(Kind.DRIVE, database), events_of(database, has_stripe=has_stripe)
        dsn, trees = settings.process_dsn(process), trees_used_by(process)
        wait_for_release(dsn, trees, routes, written, wait_seconds=wait_seconds, stop=Event())


async def run(
    settings: Settings,
    listener: socket.socket,
    *,
    ready: Callable[[], None],
    metrics_port: int | None,
    services: Mapping[str, socket.socket] | None = None,
) -> bool:
    """Serve the API until SIGTERM or SIGINT. With the `services`' listeners, run the pipeline too.

    Returns:
        Whether the pipeline finished its running deliveries.
    """
    stopped, stop, pipeline = asyncio.Event(), Event(), _Pipeline()
    drain = Drain(pipeline.receivings)

    def stop_all() -> None:
        stopped.set()
        drain.start()

    def stop_loops() -> None:
        stop.set()
        pipeline.activity.note()

    with stop_signals() as orders:
        orders.passed_to(stop_all)
        # Workers and dispatchers take no more work once `stopped` is set. The services that they call stop last.
        async with AsyncExitStack() as stack:
            loops: list[WorkLoop] = []
            if services:
                with deferred_sampling() if metrics_port is None else nullcontext() as before_scrape:
                    loops += await _start_pipeline(stack, settings, services, stopped, pipeline, before_scrape)
            app, own = await stack.enter_async_context(_open_api(settings))
            loops += own
            for loop in loops:
                loop.follow(pipeline.activity)
            if metrics_port is not None or not services:  # services in this process already show its metrics
                stack.enter_context(_monitored(settings, metrics_port, loops))
            await stack.enter_async_context(_background(_work(loops, stop), stop_loops, stopped))
            noted = _noting(app, pipeline.activity, lambda scope: scope["method"] not in {"GET", "HEAD"})
            await stack.enter_async_context(
                HttpServer(noted, drain_seconds=settings.serve.drain_seconds).running(listener)
            )
            gc.freeze()  # full collections would otherwise pause every part to scan the loaded code
            ready()
            await stopped.wait()
    return all(one.is_drained for one in pipeline.dispatchers) and drain.is_complete


async def _start_pipeline(
    stack: AsyncExitStack,
    settings: Settings,
    services: Mapping[str, socket.socket],
    stopped: asyncio.Event,
    pipeline: _Pipeline,
    before_scrape: Callable[[], Awaitable[None]] | None,
) -> list[WorkLoop]:
    for owner, listener in services.items():
        app = await stack.enter_async_context(
            serving.application(settings, owner, size_min=0, before_scrape=before_scrape)
        )
        pipeline.receivings += app.receivings
        noted = _noting(app, pipeline.activity, lambda scope: scope["path"].endswith("/deliveries"))
        server = HttpServer(noted, drain_seconds=settings.serve.drain_seconds, date_header=False)  # saves a timer
        await stack.enter_async_context(server.running(listener))
    for database in Database:
        dispatcher, _ = await stack.enter_async_context(dispatching.dispatcher(settings, database))
        pipeline.dispatchers.append(dispatcher)
        await stack.enter_async_context(_background(dispatcher.run(), dispatcher.stop, stopped))
    await stack.enter_async_context(retention.running(settings))
    return [loop for name in (*WORKS, working.EXPIRY) for loop in stack.enter_context(working.loops(settings, name))]


def _noting(app: ASGIApp, activity: Activity, creates_work: Callable[[Scope], bool]) -> ASGIApp:
    """Note the activity after each request that may have committed work items."""

    async def noted(scope: Scope, receive: Receive, send: Send) -> None:
        try:
            await app(scope, receive, send)
        finally:
            if scope["type"] == "http" and creates_work(scope):
                activity.note()

    return noted


@asynccontextmanager
async def _open_api(settings: Settings) -> AsyncGenerator[tuple[FastAPI, list[WorkLoop]]]:
    async with AsyncExitStack() as stack:

        def pool(database: Database, part: str, size: int) -> SyncPool:
            dsn = settings.process_dsn(process_of(Kind.DRIVE, database))
            return stack.enter_context(
                open_sync_pool(
                    dsn,
                    part=part,
                    size_min=0,
                    size_max=size,
                    wait_seconds=POOL_WAIT_SECONDS,
                    pin_search_path=True,
                )
            )

        requests = pool(Database.BILLING, "api", settings.serve.pool_size)
        fast = open_pool(
            settings.process_dsn(process_of(Kind.DRIVE, Database.BILLING)),
            part="api-calls",
            size_max=settings.serve.pool_size,
            wait_seconds=POOL_WAIT_SECONDS,
            autocommit=True,
            pin_search_path=True,
        )
        await stack.enter_async_context(fast)
        pools = {database: pool(database, "api-forward", 1) for database in DATABASES}
        lease, age = settings.work.lease_seconds, settings.policy.window_seconds
        forwarder = Forwarder(pools, lease=timedelta(seconds=lease), window_age=timedelta(seconds=age))
        pace = Pace(batch=settings.work.batch, linger_seconds=settings.work.linger_seconds, idle_seconds_max=0.2)
        secrets = [one.get_secret_value() for one in settings.stripe.secrets]
        stripe = StripeEndpoint(requests, secrets, **settings.stripe.model_dump(exclude={"secrets"}))
        yield (
            create_app(requests, fast, stripe),
            [WorkLoop("forward", forwarder.step, pace), WorkLoop("purge", forwarder.purge, _PURGE)],
        )


def _monitored(settings: Settings, port: int | None, loops: Sequence[WorkLoop]) -> AbstractContextManager[None]:
    def obstacles() -> list[str]:
        return [f"{loop.name}: the last batch failed" for loop in loops if loop.is_failing]

    process = process_of(Kind.DRIVE, "billing")
    return exported(settings, process, port, lambda: [loop.heartbeat.status() for loop in loops], obstacles)


async def _work(loops: Sequence[WorkLoop], stop: Event) -> None:
    with ThreadPoolExecutor(1) as thread:
        await asyncio.wrap_future(thread.submit(run_loops, loops, stop))


@asynccontextmanager
async def _background(
    work: Coroutine[Any, Any, object], stop: Callable[[], None], stopped: asyncio.Event
) -> AsyncGenerator[None]:
    """Run a part until `stopped` is set or the block ends. If it ends early, the whole process stops with its error."""

    async def stop_when_asked() -> None:
        await stopped.wait()
        stop()

    task, stopping = asyncio.create_task(work), asyncio.create_task(stop_when_asked())
    task.add_done_callback(lambda _: stopped.set())
    try:
        yield
    finally:
        stopped.set()
        await stopping
        await task
