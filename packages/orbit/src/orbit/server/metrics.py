"""Orbit's Prometheus metrics (P6-06). Gauges come from the database, so every server reports the same values."""

import asyncio
from contextlib import suppress
from time import monotonic
from typing import Final

import psycopg
from prometheus_client import CollectorRegistry, Counter, Gauge, generate_latest

from orbit.model.errors import OrbitError
from orbit.store import status
from orbit.store.database import Database

CACHE_SECONDS: Final = 2.0
QUERY_SECONDS_MAX: Final = 4.0

_SUBSCRIPTION: Final = ("namespace", "subscription")
_QUEUE: Final = ("namespace", "queue", "state")
GAUGES: Final[dict[str, tuple[str, tuple[str, ...]]]] = {
    "result_journal_rows": ("Results at or above the retention watermark", ("namespace",)),
    "result_journal_head": ("Sequence of the newest result", ("namespace",)),
    "result_journal_bytes": ("Size of the journal with its indexes", ()),
    "subscriptions": ("Subscription slots in use, of 64", ("namespace",)),
    "subscription_lag": ("Head minus cursor", _SUBSCRIPTION),
    "subscription_cursor": ("Journal scan position", _SUBSCRIPTION),
    "subscription_pending": ("Unacknowledged deliveries", _SUBSCRIPTION),
    "subscription_max_pending": ("Limit of unacknowledged deliveries", _SUBSCRIPTION),
    "subscription_expired": ("Deliveries with no attempts left", _SUBSCRIPTION),
    "subscription_overdue_leases": ("Leases past their deadline", _SUBSCRIPTION),
    "subscription_history_expired": ("1 if the cursor is behind the watermark", _SUBSCRIPTION),
    "subscription_oldest_unmaterialised_seconds": ("Age of the oldest result after the cursor", _SUBSCRIPTION),
    "subscription_reason": ("1 for the reason that `orbit events status` shows", (*_SUBSCRIPTION, "reason")),
    "tasks": ("Unfinished tasks, counted up to 100000 per application", _QUEUE),
    "task_oldest_seconds": ("Time since the oldest unfinished task was submitted", _QUEUE),
    "table_bytes": ("Size of a table with its indexes", ("table",)),
    "retention_seconds": ("Retention period; +Inf means forever", ("kind",)),
}


class Metrics:
    """The metrics of one server. Scrapes need no token, so they share one cached query."""

    def __init__(self, database: Database, *, names: bool = False) -> None:
        self._names = names
        self._database = database
        self._query: asyncio.Task[bytes] | None = None
        self._cached_until = 0.0
        self._registry = CollectorRegistry()
        self.retention_failures = Counter(
            "orbit_retention_failures", "Retention rounds that failed", registry=self._registry
        )

    async def exposition(self) -> bytes:
        """All samples in the text format. Without the database, `orbit_database_up` is 0 and the gauges are absent."""
        if self._query is None or (self._query.done() and monotonic() >= self._cached_until):
            self._query = asyncio.create_task(self._read())
        query = self._query
        # The query's own timeout is not enough: psycopg waits for a silent server to confirm the cancellation.
        await asyncio.wait([query], timeout=QUERY_SECONDS_MAX)
        return (query.result() if query.done() else _gauges(None)) + generate_latest(self._registry)

    async def _read(self) -> bytes:
        samples = None
        with suppress(OrbitError, psycopg.Error, TimeoutError):
            async with asyncio.timeout(QUERY_SECONDS_MAX):
                samples = await self._database.run(lambda connection: status.samples(connection, names=self._names))
        self._cached_until = monotonic() + CACHE_SECONDS
        return _gauges(samples)


def _gauges(samples: list[tuple[str, list[str], float]] | None) -> bytes:
    registry = CollectorRegistry()
    Gauge("orbit_database_up", "1 if the metrics query succeeded", registry=registry).set(samples is not None)
    if samples is not None:
        gauges = {name: Gauge(f"orbit_{name}", *rest, registry=registry) for name, rest in GAUGES.items()}
        for name, labels, value in samples:
            (gauges[name].labels(*labels) if labels else gauges[name]).set(value)
    return generate_latest(registry)
