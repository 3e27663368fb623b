"""The process that carries the events of one database to the owners that consume them."""

from __future__ import annotations

import asyncio
import gc
from collections.abc import AsyncGenerator, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from oceanway.cli.composition import events_of, receipts
from oceanway.cli.health import READY_SECONDS_MAX
from oceanway.cli.monitoring import exported
from oceanway.installation.keys import load_signer
from oceanway.installation.layout import DESTINATIONS, DISPATCHED, Kind, process_of
from seapost.database import open_pool
from seapost.dispatcher import Destination, DestinationSettings, Dispatcher, DispatcherSettings, pool_size
from seapost.runtime.monitor import outbox_sampler
from seapost.runtime.signals import stop_orders
from seapost.telemetry import metrics
from seapost.transport import AddressPolicy, HttpLimits, HttpTransport

if TYPE_CHECKING:
    from oceanway.installation.layout import Database, Process
    from oceanway.installation.settings import Settings
    from seapost.transport import TokenSigner


async def run(settings: Settings, database: Database, *, metrics_port: int | None = None) -> dict[str, object]:
    """Dispatch until told to stop; the report."""
    process = process_of(Kind.DISPATCH, database.value)
    names = DISPATCHED[database]
    report: dict[str, object] = {"workload": process.workload, "destinations": list(names), "drained": True}
    with stop_orders() as orders:
        try:
            report["drained"] = await _dispatch(settings, process, metrics_port, orders.passed_to)
        except asyncio.CancelledError:
            if not orders.count:
                raise
            report["drained"] = not orders.gave_up
    return report


async def _dispatch(
    settings: Settings, process: Process, port: int | None, passed_to: Callable[[Callable[[], None]], None]
) -> bool:
    loop = asyncio.get_running_loop()
    async with dispatcher(settings, process.database) as running:

        async def obstacles() -> list[str]:
            return running.obstacles()

        def from_thread() -> list[str]:
            try:
                return asyncio.run_coroutine_threadsafe(obstacles(), loop).result(READY_SECONDS_MAX)
            except TimeoutError:
                return ["the event loop does not answer"]

        with exported(settings, process, port, running.progress, from_thread):
            gc.freeze()  # what is loaded stays to the end, so that no look through it stops the process
            passed_to(running.stop)
            await running.run()
    return running.is_drained


@asynccontextmanager
async def dispatcher(settings: Settings, database: Database) -> AsyncGenerator[Dispatcher]:
    """The dispatcher of a database with its connections open, ready to `run`; it takes no signals and no port."""
    process, names = process_of(Kind.DISPATCH, database.value), DISPATCHED[database]
    signer = load_signer(settings.trust.folder, process.workload, issuer=settings.trust.issuer)
    known = receipts()
    chosen = [_destination_settings(settings, name) for name in names]
    own = DispatcherSettings()
    dsn = settings.process_dsn(process)
    async with AsyncExitStack() as stack:
        pool = await stack.enter_async_context(
            open_pool(
                dsn,
                part=f"dispatch-{process.subject}",
                size_max=pool_size(chosen) + 1,
                role_timeouts=own.role_timeouts,
                program="oceanway",
                pin_search_path=True,
            )
        )
        destinations = [
            Destination(one, await stack.enter_async_context(_transport(settings, signer, one.name, one.lanes)))
            for one in chosen
        ]
        metrics.worker(process.workload, region=settings.monitor.region)
        written = {event.event_type for event in events_of(database)}
        async with outbox_sampler(pool, names, every_seconds=settings.monitor.interval_seconds, event_types=written):
            yield Dispatcher(pool, destinations, listen_dsn=dsn, settings=own, receipts=known)


def _destination_settings(settings: Settings, name: str) -> DestinationSettings:
    dispatch = settings.dispatch
    return DestinationSettings(
        name=name,
        batch_size=dispatch.batch_size,
        lanes=dispatch.lanes,
        linger_seconds=dispatch.linger_seconds,
        lease_seconds=dispatch.lease_seconds,
        timeout_seconds=dispatch.timeout_seconds,
        backoff_base_seconds=dispatch.backoff_base_seconds,
        backoff_max_seconds=dispatch.backoff_max_seconds,
        breaker_open_seconds=dispatch.breaker_open_seconds,
    )


def _transport(settings: Settings, signer: TokenSigner, destination: str, lanes: int) -> HttpTransport:
    """The way to the owner of a destination; the operator's own addresses may be private ones."""
    url = settings.address(DESTINATIONS[destination])
    return HttpTransport(
        url,
        signer=signer,
        policy=AddressPolicy.allowing(urlsplit(url).hostname or ""),
        limits=HttpLimits(connections_max=lanes),
    )
