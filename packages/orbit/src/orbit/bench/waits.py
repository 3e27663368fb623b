"""Samples row lock waits from pg_locks, which adds no work to the measured path.

A session that waits for a row holds or awaits a tuple lock on its table, which distinguishes queue, stream and quota
rows. The mean wait follows from Little's law: the average number of waiting sessions divided by transactions per
second. The percentiles describe the time already waited when a session was sampled.
"""

import asyncio
from collections import Counter, defaultdict
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from typing import Any, Final

from psycopg import AsyncConnection

from orbit.bench.figures import MILLISECONDS, Spread

EVERY_SECONDS: Final = 0.005
ROWS: Final = {"orbit.queues": "queue", "orbit.event_stream_locks": "stream", "orbit.application_quotas": "quota"}
OTHER: Final = "other"

_WAITING: Final = """
select coalesce((select t.relation::regclass::text from pg_catalog.pg_locks as t
                 where t.pid = w.pid and t.locktype = 'tuple' limit 1), w.locktype),
    coalesce(extract(epoch from clock_timestamp() - w.waitstart), 0)::float8
from pg_catalog.pg_locks as w join pg_catalog.pg_stat_activity as a on a.pid = w.pid
where not w.granted and a.datname = current_database()"""


@dataclass(frozen=True, slots=True)
class RowWaits:
    """Waits for one kind of row: the mean per confirmation in milliseconds, and how long waiters had waited so far."""

    mean_ms: float
    so_far: Spread


@dataclass(slots=True)
class Samples:
    """The sampled waits; `looks` is the number of samples."""

    looks: int = 0
    waiting: Counter[str] = field(default_factory=Counter[str])
    ages: defaultdict[str, list[float]] = field(default_factory=lambda: defaultdict(list))

    def figures(self, per_second: float) -> dict[str, RowWaits]:
        """Return the waits for each kind of row, given the throughput in transactions per second."""
        return {
            row: RowWaits(
                self.waiting[row] / self.looks / per_second * MILLISECONDS if self.looks and per_second else 0.0,
                Spread.of(self.ages[row]),
            )
            for row in (*ROWS.values(), OTHER)
        }


@asynccontextmanager
async def sampled_waits(dsn: str) -> AsyncGenerator[Samples]:
    """Sample pg_locks every 5 ms while the block runs."""
    samples = Samples()
    async with await AsyncConnection.connect(dsn, autocommit=True, application_name="orbit-sampler") as connection:
        looking = asyncio.create_task(_poll(connection, samples))
        try:
            yield samples
        finally:
            looking.cancel()
            with suppress(asyncio.CancelledError):
                await looking


async def _poll(connection: AsyncConnection[Any], samples: Samples) -> None:
    while True:
        for relation, age in await (await connection.execute(_WAITING)).fetchall():
            row = ROWS.get(relation, OTHER)
            samples.waiting[row] += 1
            samples.ages[row].append(age)
        samples.looks += 1
        await asyncio.sleep(EVERY_SECONDS)
