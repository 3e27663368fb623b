"""What time does to a queue: an old snapshot that keeps dead rows, many finished events, a long backlog.

Each case has a database of its own beside one without it, and the two take turns.
"""

from __future__ import annotations

import asyncio
import statistics
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, ExitStack
from dataclasses import dataclass
from time import perf_counter
from typing import Any, Final

import psycopg

from benchmarks import fill
from benchmarks.events import Measured, kernel_database, prepare
from benchmarks.settling import Settling, Took
from seapost.outbox.append import append_many_async

BATCH: Final = 100
SLICES: Final = 5
SLICE: Final = 3_000
FILL_BATCH: Final = 1_000


@dataclass(frozen=True, slots=True)
class Decay:
    """One case beside its plain twin, as ratios: 1 is no change.

    Attributes:
        rate: deliveries per second, with an inbox, batch 100. Over all slices, so that periodic stalls count.
        claim, settle: median time of one call.
        rates, control_rates: deliveries per second in each slice, of the case and of its twin.
    """

    rate: float
    claim: float
    settle: float
    rates: tuple[float, ...] = ()
    control_rates: tuple[float, ...] = ()


def old_snapshot(dsn: str, churn: int) -> Decay:
    """A snapshot held since before `churn` deliveries were made and finished."""
    with kernel_database(dsn) as plain, kernel_database(dsn) as pinned:
        return asyncio.run(_old_snapshot(plain, pinned, churn))


def big_tables(dsn: str, rows: int) -> tuple[Decay, Decay]:
    """Against a nearly empty database: one with `rows` finished events, and one with `rows` that wait."""
    with ExitStack() as stack:
        empty, finished, waiting = (stack.enter_context(kernel_database(dsn)) for _ in range(3))

        def load(database: str, write: Callable[[psycopg.Connection[Any], str, int], None]) -> None:
            with psycopg.connect(database, autocommit=True) as connection:
                write(connection, "one", rows)
                _ = connection.execute("vacuum analyze")
                _ = connection.execute("checkpoint")

        with ThreadPoolExecutor() as pool:
            _ = list(pool.map(load, (finished, waiting), (fill.finished, fill.waiting)))
        return asyncio.run(_big_tables(empty, finished, waiting, rows))


class _Case:
    """One database under measurement, worked on in slices."""

    def __init__(self, connection: psycopg.AsyncConnection[Any]) -> None:
        self._connection = connection
        self._settling = Settling(connection, "one")
        self._rates: list[float] = []

    @property
    def took(self) -> Took:
        """What the calls took in all slices."""
        return self._settling.took

    async def append(self, count: int) -> None:
        """Make work."""
        events = prepare(Measured, 0, count)
        for start in range(0, count, FILL_BATCH):
            async with self._connection.transaction():
                _ = await append_many_async(self._connection, events[start : start + FILL_BATCH])

    async def slice(self, deliveries: int) -> None:
        """Claim, receive and settle so many."""
        started, done = perf_counter(), 0
        while done < deliveries and (claims := await self._settling.claim(BATCH)):
            await self._settling.receive(claims)
            await self._settling.acknowledge(claims)
            done += len(claims)
        self._rates.append(done / (perf_counter() - started))

    async def churn(self, deliveries: int, size: int) -> None:
        """Deliver so many unmeasured, then vacuum: only dead rows that a snapshot protects remain."""
        for _ in range(0, deliveries, size):
            await self.append(size)
            await self.slice(size)
        _ = await self._connection.execute("vacuum seapost.delivery_ready, seapost.delivery_lease")
        self.forget()

    def forget(self) -> None:
        """What came so far was not the measurement."""
        self._rates.clear()
        self.took.claim.clear()
        self.took.settle.clear()

    def against(self, plain: _Case) -> Decay:
        """This case as ratios to its plain twin."""
        return Decay(
            rate=statistics.harmonic_mean(self._rates) / statistics.harmonic_mean(plain._rates),
            claim=statistics.median(self.took.claim) / statistics.median(plain.took.claim),
            settle=statistics.median(self.took.settle) / statistics.median(plain.took.settle),
            rates=tuple(self._rates),
            control_rates=tuple(plain._rates),
        )


async def _old_snapshot(plain_dsn: str, pinned_dsn: str, churn: int) -> Decay:
    async with AsyncExitStack() as stack:
        plain = _Case(await stack.enter_async_context(await _connect(plain_dsn)))
        pinned = _Case(await stack.enter_async_context(await _connect(pinned_dsn)))
        holder = await stack.enter_async_context(await psycopg.AsyncConnection.connect(pinned_dsn))
        await holder.set_isolation_level(psycopg.IsolationLevel.REPEATABLE_READ)
        _ = await holder.execute("select count(*) from seapost.delivery_ready")
        size = min(SLICE, churn)
        _ = await asyncio.gather(plain.churn(churn, size), pinned.churn(churn, size))
        for _ in range(SLICES):
            for case in (plain, pinned):
                await case.append(size)
                await case.slice(size)
        return pinned.against(plain)


async def _big_tables(empty_dsn: str, finished_dsn: str, waiting_dsn: str, rows: int) -> tuple[Decay, Decay]:
    async with AsyncExitStack() as stack:
        empty, finished, waiting = [
            _Case(await stack.enter_async_context(await _connect(dsn)))
            for dsn in (empty_dsn, finished_dsn, waiting_dsn)
        ]
        size = min(SLICE, rows // (2 * SLICES + 2))
        await empty.append(size * (SLICES + 1))
        await finished.append(size * (SLICES + 1))
        for case in (empty, finished, waiting):
            await case.slice(size)
            case.forget()
        for _ in range(SLICES):
            for case in (empty, finished, waiting):
                await case.slice(size)
        return finished.against(empty), waiting.against(empty)


async def _connect(dsn: str) -> psycopg.AsyncConnection[Any]:
    return await psycopg.AsyncConnection.connect(dsn, autocommit=True)
