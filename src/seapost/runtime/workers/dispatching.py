"""The dispatcher's process: what it opens, how it runs, and what is left when it stops."""

import asyncio
from collections.abc import AsyncGenerator, Callable, Collection, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, replace
from functools import partial

from seapost.contracts.receipt_registry import ReceiptRegistry, merged_receipts
from seapost.database.pool import open_pool
from seapost.dispatcher.destination import Observer, OpenDestination
from seapost.dispatcher.dispatcher import Dispatcher
from seapost.dispatcher.settings import POOL_SIZE_MAX, DispatcherSettings, pool_size
from seapost.inbox.drivers import CONCURRENCY
from seapost.inbox.handlers.selecting import SelectingInbox
from seapost.inbox.inbox import Inbox
from seapost.inbox.receiving.receive import Receiving
from seapost.model.errors import InvalidSetting
from seapost.model.extras import require_extras
from seapost.outbox.application import Application
from seapost.runtime.cli.exit_codes import ABANDONED, ExitCode
from seapost.runtime.databases import direct_dsn_of, dsn_of
from seapost.runtime.deployment.privileges import CONSUMER, DISPATCHER, PRODUCER
from seapost.runtime.lifecycle.event_loop import freeze_loaded
from seapost.runtime.lifecycle.user_code import Loaded
from seapost.runtime.serving.readiness import Readiness
from seapost.runtime.serving.sockets import base_url
from seapost.runtime.serving.web_process import shared_monitoring
from seapost.runtime.settings import DatabaseSettings, DestinationEntry, Settings
from seapost.runtime.signals import StopSignals, stop_signals
from seapost.runtime.workers import waiting
from seapost.runtime.workers.assembly import (
    chosen_destinations,
    opened_destinations,
    opened_inboxes,
    wait_for_database,
)
from seapost.runtime.workers.budget import Budget
from seapost.runtime.workers.draining import has_abandoned
from seapost.runtime.workers.endpoints import lookups_of
from seapost.runtime.workers.route_watch import Code, route_watch
from seapost.runtime.workers.schedules import running_schedules
from seapost.runtime.workers.streaming import start_intake
from seapost.telemetry import logging, metrics
from seapost.telemetry.error_details import showing_details
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.relay import RELAY


@dataclass(frozen=True, slots=True)
class Work:
    """What this process is to do."""

    settings: Settings
    destinations: Mapping[str, DestinationEntry]
    inboxes: Sequence[Inbox]
    receipts: ReceiptRegistry
    wait_seconds: float | None
    """None is without limit."""
    applications: Sequence[Application] = ()
    on_outcome: Observer | None = None
    maintain: bool = False
    on_started: Callable[[int | None], None] | None = None
    """Tells a supervisor that everything is open, with the monitor's port."""


def plan_work(
    settings: Settings, *, names: Sequence[str], loaded: Sequence[Loaded], wait_seconds: float | None
) -> Work:
    """Decide what to serve, before anything is opened.

    Raises:
        InvalidSetting: there is nothing to serve, or something that nothing says how to reach, or an extra is missing.
    """
    inboxes = [inbox for one in loaded for inbox in one.inboxes]
    applications = [one.application for one in loaded if one.application is not None]
    destinations = chosen_destinations(settings, names, inboxes, applications)
    for inbox in inboxes:
        if isinstance(inbox, SelectingInbox) and not inbox.selectable and inbox.destination in destinations:
            # The worker would look healthy, and run nothing.
            raise InvalidSetting(f"{inbox.name} has no tasks. Import their modules before the worker starts.")
    _require_extras(settings, destinations, inboxes)
    return Work(
        settings=settings,
        destinations=destinations,
        inboxes=inboxes,
        receipts=merged_receipts([one.receipts for one in applications]),
        applications=applications,
        wait_seconds=wait_seconds,
    )


def _require_extras(settings: Settings, destinations: Mapping[str, DestinationEntry], inboxes: Sequence[Inbox]) -> None:
    """Raise `InvalidSetting` now, because an embedded worker may open its transports long after it has started."""
    urls = {f"subscriptions.{name}": given.url for name, given in settings.subscriptions.items()}
    for name in sorted(destinations.keys() - {inbox.destination for inbox in inboxes}):
        if (url := destinations[name].address.url) is None:
            require_extras(f"destinations.{name}: an EndpointLookup", "remote")
        else:
            urls[f"destinations.{name}"] = url
    for section, url in urls.items():
        from seapost.runtime.workers.transports import require_libraries  # noqa: PLC0415 - loads the brokers

        require_libraries(section, url)


async def run(work: Work, control: Callable[[StopSignals], None] | None = None) -> tuple[dict[str, object], ExitCode]:
    """Work until told to stop; the report and the exit code. `control` lets a supervisor stop it too."""
    with stop_signals() as orders:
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
async def assemble_dispatcher(
    dsn: str,
    destinations: Sequence[OpenDestination],
    *,
    receipts: ReceiptRegistry,
    settings: DispatcherSettings | None = None,
    database: DatabaseSettings | None = None,
    receivings: Sequence[Receiving] = (),
    sample_seconds: float | None = None,
    event_types: Collection[str] | None = None,
    program: str = "seapost",
    part: str = "dispatcher",
    code: Code | None = None,
) -> AsyncGenerator[tuple[Dispatcher, Callable[[], list[str]]]]:
    """Open a dispatcher for a program that builds its own transports and handles its own signals; else use `Worker`.

    Yields the dispatcher, ready to `run`, and a readiness check to call from another thread.

    Args:
        database: the role, pool size and pooler settings for `dsn`.
        receivings: the inboxes behind in-process transports.
        sample_seconds: the interval at which the backlog gauges are read; None disables them.
        event_types: the only event types that this database stores, for the gauges.
        program, part: the `application_name` of the sessions.
        code: what to compare with the active routes.
    """
    settings, database = settings or DispatcherSettings(), database or DatabaseSettings()
    needed = pool_size([one.settings for one in destinations])
    async with AsyncExitStack() as stack:
        pool = await stack.enter_async_context(
            open_pool(
                dsn,
                program=program,
                part=part,
                size_max=database.pool_size or min(needed + (sample_seconds is not None), POOL_SIZE_MAX),
                role_timeouts=settings.role_timeouts,
                role=database.role,
                behind_pooler=database.behind_pooler,
                pin_search_path=True,
            )
        )
        dispatcher = Dispatcher(
            pool,
            destinations,
            listen_dsn=listen_dsn(database, dsn),
            listen_role=database.role,
            settings=settings,
            receipts=receipts,
            is_busy=lambda: any(receiving.is_busy for receiving in receivings),
            on_stop=lambda: [receiving.log_running() for receiving in receivings],
        )
        if code is not None:
            await stack.enter_async_context(route_watch(pool, code))
            await stack.enter_async_context(running_schedules(pool, code.applications))
        if sample_seconds is not None:
            from seapost.runtime.workers.outbox_metrics import outbox_sampler  # noqa: PLC0415 - only if the worker monitors

            names = [one.settings.name for one in destinations]
            sampler = outbox_sampler(pool, names, every_seconds=sample_seconds, event_types=event_types)
            await stack.enter_async_context(sampler)
            await asyncio.gather(*(receiving.sampler.start() for receiving in receivings))
        yield dispatcher, Readiness(dispatcher.obstacles, receivings).checked


@asynccontextmanager
async def opened_dispatcher(
    work: Work, *, shares_port: bool = False
) -> AsyncGenerator[tuple[Dispatcher, Sequence[Receiving]]]:
    """Open the inboxes, transports, dispatcher and monitor that the settings describe."""
    budget, settings = _budget(work)
    seconds = waiting.ROUND_SECONDS if work.wait_seconds is None else work.wait_seconds
    wait = partial(wait_for_database, wait_seconds=seconds)
    dsn = await wait(settings.database, "database", roles=_outbox_roles(work))
    async with AsyncExitStack() as stack:
        stack.enter_context(showing_details(enabled=settings.log.error_details))
        stack.callback(RELAY.flush)
        receivings: list[Receiving] = []
        if work.inboxes:
            consumer_dsn = await wait(settings.consumer, "consumer", roles=[CONSUMER])
            receivings = await stack.enter_async_context(
                opened_inboxes(work.inboxes, work.settings.consumer, consumer_dsn, budget)
            )
        opening = opened_destinations(settings, work.destinations, receivings, work.applications)
        destinations = await stack.enter_async_context(opening)
        if (observer := work.on_outcome) is not None:
            destinations = [replace(one, on_outcome=observer) for one in destinations]
        dispatcher, obstacles = await stack.enter_async_context(
            assemble_dispatcher(
                dsn,
                destinations,
                receipts=work.receipts,
                settings=settings.dispatcher,
                database=settings.database,
                receivings=receivings,
                code=Code(work.inboxes, work.applications, work.destinations, bool(settings.subscriptions)),
                sample_seconds=None if settings.monitor.port is None else settings.monitor.backlog_seconds,
            )
        )
        metrics.worker("dispatcher", region=settings.monitor.region)
        port = None
        if settings.monitor.port is not None:
            from seapost.runtime.serving.monitor import monitoring  # noqa: PLC0415 - loads an HTTP server

            host = settings.monitor.host
            if shares_port:
                stack.enter_context(shared_monitoring(host, settings.monitor.port, dispatcher.progress, obstacles))
            else:
                port = stack.enter_context(monitoring(host, settings.monitor.port, dispatcher.progress, obstacles))
                if work.on_started is None:  # a supervisor logs its own address
                    logging.get_logger("seapost.monitor").info(LogEvent.SERVER_STARTED, address=base_url(host, port))
        await start_intake(stack, settings, tuple(work.destinations))
        if work.maintain or settings.maintenance.delete_after_days is not None:
            from seapost.runtime.workers.maintenance import maintaining  # noqa: PLC0415 - loads archives and projections

            await stack.enter_async_context(maintaining(settings))
        if work.on_started is not None:
            work.on_started(port)
        yield dispatcher, receivings


async def check_settings(work: Work) -> None:
    """Raise `InvalidSetting` now for what `opened_dispatcher` would find only after its wait for the database."""
    settings = work.settings
    listen_dsn(settings.database, dsn_of(settings.database))
    if work.inboxes:
        dsn_of(settings.consumer, "consumer")
    local = {inbox.destination for inbox in work.inboxes}
    remote = {name: entry for name, entry in work.destinations.items() if name not in local and entry.address.url}
    streams = {name for name, entry in remote.items() if entry.address.stream is not None}  # these open a pool
    if streams or settings.subscriptions:
        from seapost.runtime import keys  # noqa: PLC0415 - loads cryptography

        if streams:
            keys.signing_key(settings.workload)
        for stream, given in settings.subscriptions.items():
            keys.trusted_keys(f"subscriptions.{stream}.public_key", given.public_key_files, given.public_keys)
    async with opened_destinations(settings, {name: remote[name] for name in remote.keys() - streams}, ()):
        pass


async def _work(work: Work, orders: StopSignals) -> tuple[dict[str, object], ExitCode]:
    if work.wait_seconds is None:
        await check_settings(work)
    retried = waiting.OUTAGES if work.wait_seconds is None else ()
    async with waiting.once_possible(partial(opened_dispatcher, work), retried) as (dispatcher, receivings):
        freeze_loaded()
        orders.passed_to(dispatcher.stop)
        await dispatcher.run()
    drained = dispatcher.is_drained and not has_abandoned(receivings)
    summary = "stopped; all leases released" if drained else ABANDONED
    report: dict[str, object] = {
        "owner": dispatcher.owner,
        "destinations": sorted(work.destinations),
        "drained": drained,
        "summary": summary,
    }
    return report, ExitCode.DONE if drained else ExitCode.NOT_DRAINED


def _budget(work: Work) -> tuple[Budget, Settings]:
    """The worker's connections, and its settings with the sizes that this leaves to the dispatcher and lookups."""
    settings, entries = work.settings, work.destinations.values()
    own = settings.database.pool_size or min(pool_size([one.worker for one in entries]) + 1, POOL_SIZE_MAX)
    lookup = settings.consumer.pool_size or CONCURRENCY
    lookups = [lookup for name in lookups_of(work.applications) if name in work.destinations]
    single = 1 + len(settings.subscriptions) + 2 * sum(one.address.stream is not None for one in entries)
    budget = Budget(settings, work.inboxes, [own, *lookups], single)
    if budget.share is None:
        return budget, settings
    database = settings.database.model_copy(update={"pool_size": budget.cut(own)})
    consumer = settings.consumer.model_copy(update={"pool_size": budget.cut(lookup)})
    return budget, replace(settings, database=database, consumer=consumer)


def _outbox_roles(work: Work) -> list[str]:
    """All that the outbox's login needs, so that one message names every missing role."""
    settings = work.settings
    is_shared = work.inboxes and settings.is_one_database and settings.consumer.role == settings.database.role
    has_intake = any(one.role is None for one in settings.subscriptions.values())
    appends = has_intake or any(one.schedules for one in work.applications)
    return [DISPATCHER, *([CONSUMER] if is_shared else []), *([PRODUCER] if appends else [])]


def listen_dsn(database: DatabaseSettings, dsn: str) -> str | None:
    """Where to listen: at the server itself; nowhere when only a pooler is named."""
    if database.behind_pooler and database.direct_dsn is None:
        return None
    return dsn if database.direct_dsn is None else direct_dsn_of(database)
