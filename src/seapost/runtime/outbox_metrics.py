"""The gauges that a dispatcher reads from its outbox database (MET-01, MET-04). All counts are capped in SQL."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection

from seapost.database.pool import AsyncPool
from seapost.dispatcher.session import session
from seapost.store import backpressure, delivery_set, quarantine, retention, status
from seapost.telemetry import catalog
from seapost.telemetry.gauges import Gauges
from seapost.telemetry.metrics import PROCESS, Metrics
from seapost.telemetry.sampler import READ_SECONDS_MAX, Sampler


def outbox_sampler(
    pool: AsyncPool,
    served: Collection[str],
    *,
    every_seconds: float,
    event_types: Collection[str] | None = None,
    metrics: Metrics = PROCESS,
) -> Sampler:
    """Create a sampler for use in `async with`. It needs one connection with the dispatcher's role.

    Args:
        served: the destinations of this process, whose counters start at zero. Gauges cover the other destinations too,
            so that one without a dispatcher is noticed.
        event_types: ignore the routes of other events, if this database never stores them.
    """

    async def read_backlog(gauges: Gauges) -> None:
        async with session(pool, READ_SECONDS_MAX, set()) as connection:
            consumers: defaultdict[str, set[str]] = defaultdict(set)
            newest: dict[str, str] = {}
            for _, route in sorted((await delivery_set.members(connection)).items(), reverse=True):
                if route.mandatory and (event_types is None or route.event_type in event_types):
                    if newest.setdefault(route.destination, route.definition.version) == route.definition.version:
                        consumers[route.destination].add(route.consumer_name)
                    if route.destination in served:
                        metrics.declare_route(route.destination, route.event_type, route.schema_version)
            _set_queues(gauges, await status.destinations(connection), consumers)
            for source, number in await quarantine.set_aside(connection):
                gauges.set_aside(source, number)
            for limit in await backpressure.limits(connection):
                gauges.backpressure(limit.destination, closed=limit.is_closed)

    async def read_retention(gauges: Gauges) -> None:
        async with session(pool, READ_SECONDS_MAX, set()) as connection:
            for source in await retention.status_async(connection):
                gauges.retention(
                    source.source_kind,
                    events=source.behind_events,
                    seconds=source.behind_seconds,
                    ahead=source.ahead_count,
                    partitions=source.partition_count,
                )

    collectors = {"backlog": read_backlog, "retention": read_retention}
    return Sampler(collectors, every_seconds=every_seconds, scope=pool.conninfo, metrics=metrics)


def _set_queues(gauges: Gauges, queues: list[status.DestinationRecord], consumers: dict[str, set[str]]) -> None:
    missing: Counter[str] = Counter()
    for queue in queues:
        if queue.destination in consumers:
            gauges.backlog(
                queue.destination,
                pending=queue.pending,
                oldest_seconds=queue.oldest_seconds,
                leased=queue.leased,
                unacknowledged=queue.quarantined_unacknowledged,
                starved_seconds=queue.starved_seconds,
            )
            gauges.set(catalog.RECEIPTS_LOST, queue.receipts_lost_at is not None, queue.destination)
            # Only a verified receipt acknowledges a delivery, so this is the anti-join without a scan of the history.
            for consumer in consumers[queue.destination]:
                missing[consumer] += queue.pending + queue.leased + queue.quarantined
    for consumer, number in missing.items():
        gauges.receipts_missing(consumer, number)
