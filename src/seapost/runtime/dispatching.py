"""The dispatcher's process: what it opens, how it runs, and what is left when it stops."""

from __future__ import annotations

import asyncio
import gc
from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, replace

from seapost.contracts.receipt_registry import ReceiptRegistry, merged_receipts
from seapost.database.pool import open_pool
from seapost.dispatcher.dispatcher import Dispatcher
from seapost.dispatcher.settings import pool_size
from seapost.inbox.inbox import Inbox
from seapost.inbox.receive import Receiving
from seapost.runtime.assembly import (
    chosen_destinations,
    opened_destinations,
    opened_inboxes,
    wait_for_database,
)
from seapost.runtime.cli.exit_codes import ABANDONED, ExitCode
from seapost.runtime.databases import direct_dsn_of
from seapost.runtime.draining import Drain
from seapost.runtime.monitor import monitoring, outbox_sampler
from seapost.runtime.settings import DatabaseSettings, DestinationEntry, Settings
from seapost.runtime.signals import StopOrders, stop_orders
from seapost.runtime.sockets import base_url
from seapost.runtime.user_code import Loaded
from seapost.runtime.web_process import shared_monitoring
from seapost.server.probe import READY_SECONDS_MAX, Probe
from seapost.telemetry import logging, metrics
from seapost.telemetry.catalog import LogEvent
from seapost.transport.observed import ObservedTransport, Observer


@dataclass(frozen=True, slots=True)
class Work:
    """What this process is to do."""

    settings: Settings
    destinations: Mapping[str, DestinationEntry]
    inboxes: Sequence[Inbox]
    receipts: ReceiptRegistry
    wait_seconds: float
    on_outcome: Observer | None = None
    maintain: bool = False
    on_started: Callable[[int | None], None] | None = None
    """Tells a supervisor that everything is open, with the monitor's port."""


def plan_work(settings: Settings, *, names: Sequence[str], loaded: Sequence[Loaded], wait_seconds: float) -> Work:
    """Decide what to serve, before anything is opened.

    Raises:
        InvalidSetting: there is nothing to serve, or something that nothing says how to reach.
    """
    inboxes = [inbox for one in loaded for inbox in one.inboxes]
    registries = [one.application.receipts for one in loaded if one.application is not None]
    return Work(
        settings=settings,
        destinations=chosen_destinations(settings, names, inboxes),
        inboxes=inboxes,
        receipts=merged_receipts(registries),
        wait_seconds=wait_seconds,
    )


async def run(work: Work, control: Callable[[StopOrders], None] | None = None) -> tuple[dict[str, object], ExitCode]:
    """Work until told to stop; the report and the exit code. `control` lets a supervisor stop it too."""
    with stop_orders() as orders:
        if control is not None:
            control(orders)
        try:
            return await _work(work, orders)
        except asyncio.CancelledError:
            if not orders.count:
                raise
    if orders.gave_up:
        summary = "stopped at the third signal; the remaining leases will expire"
        return {"destinations": sorted(work.destinations), "drained": False, "summary": summary}, ExitCode.NOT_DRAINED
    summary = "stopped before anything was claimed"
    return {"destinations": sorted(work.destinations), "drained": True, "summary": summary}, ExitCode.DONE


@asynccontextmanager
async def opened_dispatcher(work: Work, *, shares_port: bool = False) -> AsyncGenerator[tuple[Dispatcher, Drain]]:
    """A dispatcher that is ready to run, with its pools, inboxes, transports and monitor, and the inboxes' drain."""
    settings = work.settings
    database = settings.database
    dsn = await wait_for_database(database, "database", wait_seconds=work.wait_seconds)
    lanes = pool_size([entry.worker for entry in work.destinations.values()])
    is_monitored = settings.monitor.port is not None
    async with AsyncExitStack() as stack:
        receivings: list[Receiving] = []
        if work.inboxes:
            consumer_dsn = await wait_for_database(settings.consumer, "consumer", wait_seconds=work.wait_seconds)
            receivings = await stack.enter_async_context(opened_inboxes(work.inboxes, settings.consumer, consumer_dsn))
        pool = await stack.enter_async_context(
            open_pool(
                dsn,
                part="dispatcher",
                size_max=database.pool_size or lanes + is_monitored,
                role_timeouts=settings.dispatcher.role_timeouts,
                role=database.role,
                behind_pooler=database.behind_pooler,
                pin_search_path=True,
            )
        )
        destinations = await stack.enter_async_context(opened_destinations(settings, work.destinations, receivings))
        if (observer := work.on_outcome) is not None:
            destinations = [replace(one, transport=ObservedTransport(one.transport, observer)) for one in destinations]
        dispatcher = Dispatcher(
            pool,
            destinations,
            listen_dsn=listen_dsn(database, dsn),
            listen_role=database.role,
            settings=settings.dispatcher,
            receipts=work.receipts,
            is_busy=lambda: any(receiving.is_busy for receiving in receivings),
        )
        metrics.worker("dispatcher", region=settings.monitor.region)
        port = None
        if settings.monitor.port is not None:
            sampler = outbox_sampler(pool, work.destinations, every_seconds=settings.monitor.backlog_seconds)
            await stack.enter_async_context(sampler)
            await asyncio.gather(*(receiving.sampler.start() for receiving in receivings))
            obstacles = _readiness(dispatcher, Probe(receiving.ready for receiving in receivings))
            host = settings.monitor.host
            if shares_port:
                stack.enter_context(shared_monitoring(host, settings.monitor.port, dispatcher.progress, obstacles))
            else:
                port = stack.enter_context(monitoring(host, settings.monitor.port, dispatcher.progress, obstacles))
                if work.on_started is None:  # a supervisor logs its own address
                    logging.get_logger("seapost.monitor").info(LogEvent.SERVER_STARTED, address=base_url(host, port))
        if work.maintain:
            from seapost.runtime.maintenance import maintaining  # noqa: PLC0415 - loads archives and projections

            await stack.enter_async_context(maintaining(settings))
        if work.on_started is not None:
            work.on_started(port)
        yield dispatcher, Drain(receivings)


async def _work(work: Work, orders: StopOrders) -> tuple[dict[str, object], ExitCode]:
    async with opened_dispatcher(work) as (dispatcher, inboxes):
        gc.freeze()  # what is loaded stays to the end; each look through it would stop the process for about 50 ms
        orders.passed_to(dispatcher.stop)
        await dispatcher.run()
    drained = dispatcher.is_drained and inboxes.is_complete
    summary = "stopped; all leases released" if drained else ABANDONED
    report: dict[str, object] = {
        "owner": dispatcher.owner,
        "destinations": sorted(work.destinations),
        "drained": drained,
        "summary": summary,
    }
    return report, ExitCode.DONE if drained else ExitCode.NOT_DRAINED


def _readiness(dispatcher: Dispatcher, inboxes: Probe) -> Callable[[], list[str]]:
    """A function for the monitor's threads that says why the dispatcher or an in-process inbox can do no work."""
    loop = asyncio.get_running_loop()

    async def check() -> list[str]:
        error = await inboxes.failure()
        return dispatcher.obstacles() + ([] if error is None else [f"inbox: {type(error).__name__}"])

    def obstacles() -> list[str]:
        try:
            return asyncio.run_coroutine_threadsafe(check(), loop).result(READY_SECONDS_MAX + 1.0)
        except TimeoutError:
            return ["event loop: no answer"]

    return obstacles


def listen_dsn(database: DatabaseSettings, dsn: str) -> str | None:
    """Where to listen: at the server itself; nowhere when only a pooler is named."""
    if database.behind_pooler and database.direct_dsn is None:
        return None
    return dsn if database.direct_dsn is None else direct_dsn_of(database)
