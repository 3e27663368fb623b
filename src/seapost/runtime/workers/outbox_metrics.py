"""The gauges that a dispatcher reads from its outbox database (MET-01, MET-04, MET-08). SQL caps its scans."""

import math
from collections import Counter, defaultdict
from collections.abc import Collection
from dataclasses import dataclass, field
from time import monotonic
from typing import Final

from seapost.database.pool import AsyncPool
from seapost.dispatcher.session import session
from seapost.model.causes import is_own_label
from seapost.model.task_names import DESTINATION_PREFIXES
from seapost.runtime.jobs.task_table import SLOW, USUAL, TaskRow, read_tasks
from seapost.runtime.operator.diagnosis import diagnose
from seapost.runtime.operator.endpoints import Searches, read_endpoints
from seapost.runtime.operator.overview import read_evidence
from seapost.store import backpressure, delivery_set, quarantine, retention, status, streams
from seapost.store.projection_routes import paused
from seapost.telemetry import catalog
from seapost.telemetry.gauges import Gauges
from seapost.telemetry.metrics import PROCESS, Metrics
from seapost.telemetry.sampler import READ_SECONDS_MAX, Sampler

TASKS_REST: Final = 100
"""The tasks' figures are kept this many times as long as it took to read them, so a backlog costs a worker little."""
TASKS_REST_SECONDS_MAX: Final = 60.0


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
    reader = _Reader(pool, served, event_types, metrics)
    collectors = {"backlog": reader.backlog, "diagnosis": reader.diagnoses, "retention": reader.retention}
    collectors["tasks"] = reader.tasks
    return Sampler(collectors, every_seconds=every_seconds, scope=pool.conninfo, metrics=metrics)


@dataclass(slots=True)
class _Reader:
    pool: AsyncPool
    served: Collection[str]
    event_types: Collection[str] | None
    metrics: Metrics
    queues: list[status.DestinationRecord] | None = None  # counted once for the backlog and the diagnoses
    searches: Searches = field(default_factory=Searches)
    task_rows: list[TaskRow] = field(default_factory=list[TaskRow])
    tasks_due_at: float = -math.inf

    async def backlog(self, gauges: Gauges) -> None:
        self.queues = None
        async with session(self.pool, READ_SECONDS_MAX, set()) as connection:
            consumers: defaultdict[str, set[str]] = defaultdict(set)
            newest: dict[str, str] = {}
            for _, route in sorted((await delivery_set.members(connection)).items(), reverse=True):
                if route.mandatory and (self.event_types is None or route.event_type in self.event_types):
                    if newest.setdefault(route.destination, route.definition.version) == route.definition.version:
                        consumers[route.destination].add(route.consumer_name)
                    if route.destination in self.served:
                        self.metrics.declare_route(route.destination, route.event_type, route.schema_version)
            self.queues = [one for one in await status.destinations(connection) if one.destination in consumers]
            _set_queues(gauges, self.queues, consumers)
            for queue in self.queues:
                endpoints = await read_endpoints(connection, queue, self.searches)
                gauges.set(catalog.ENDPOINTS_FAILING, len(endpoints.failing), queue.destination)
                gauges.set(catalog.LATE, max(0.0, endpoints.queue.oldest_seconds), queue.destination)
            for source, number in await quarantine.set_aside(connection):
                gauges.set_aside(source, number)
            for limit in await backpressure.limits(connection):
                gauges.backpressure(limit.destination, closed=limit.is_closed)

    async def diagnoses(self, gauges: Gauges) -> None:
        if self.queues is None:
            raise LookupError("the backlog could not be read")
        async with session(self.pool, READ_SECONDS_MAX, set()) as connection:
            subscriptions = await streams.subscriptions(connection)
            evidence = await read_evidence(
                connection,
                self.queues,
                subscriptions,
                await paused(connection),
                always_keys=False,
                searches=self.searches,
            )
        for name, seen in evidence.items():
            found = diagnose(seen)
            cause = found.cause and (found.cause if is_own_label(found.cause) else found.error_code)  # MET-06
            gauges.set(catalog.DIAGNOSIS, 1, name, found.code, found.severity, cause or "")
        for one in subscriptions:
            gauges.set(catalog.STREAM_STATE, 1, one.stream, one.state)
            gauges.set(catalog.STREAM_LAG, math.nan if one.lag is None else one.lag, one.stream)
            gauges.set(catalog.STREAM_MISSING, one.missing_events, one.stream, "events")
            gauges.set(catalog.STREAM_MISSING, one.missing_manifests, one.stream, "manifests")

    async def retention(self, gauges: Gauges) -> None:
        async with session(self.pool, READ_SECONDS_MAX, set()) as connection:
            for source in await retention.status_async(connection):
                gauges.retention(
                    source.source_kind,
                    events=source.behind_events,
                    seconds=source.behind_seconds,
                    ahead=source.ahead_count,
                    partitions=source.partition_count,
                )

    async def tasks(self, gauges: Gauges) -> None:
        if self.queues is None:
            raise LookupError("the backlog could not be read")
        has_tasks = any(one.destination.startswith(DESTINATION_PREFIXES) for one in self.queues)
        if has_tasks and (started_at := monotonic()) >= self.tasks_due_at:
            async with session(self.pool, READ_SECONDS_MAX, set()) as connection:
                self.task_rows = (await read_tasks(connection)).rows
            self.tasks_due_at = started_at + min(TASKS_REST * (monotonic() - started_at), TASKS_REST_SECONDS_MAX)
        for row in self.task_rows:
            labels = row.destination, row.task
            gauges.set(catalog.TASK_UNFINISHED, row.waiting.count, *labels, "waiting")
            gauges.set(catalog.TASK_UNFINISHED, row.running.count, *labels, "running")
            gauges.set(catalog.TASK_ENDED, row.succeeded, *labels, "succeeded")
            gauges.set(catalog.TASK_ENDED, row.failed.count, *labels, "failed")
            for share, seconds in (USUAL, row.usual_seconds), (SLOW, row.slow_seconds):
                if seconds is not None:
                    gauges.set(catalog.TASK_SECONDS, seconds, *labels, str(share))


def _set_queues(gauges: Gauges, queues: list[status.DestinationRecord], consumers: dict[str, set[str]]) -> None:
    missing: Counter[str] = Counter()
    for queue in queues:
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
