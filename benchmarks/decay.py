"""What time does to Seapost's queue: an old snapshot that keeps dead rows, many finished events, a long backlog.

Each case has a database of its own and takes turns with a new one. Total times are compared, so that stalls count.
"""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import replace
from time import perf_counter
from typing import Any, Final

import psycopg

from benchmarks import fill
from benchmarks.events import Measured, kernel_database, prepare
from benchmarks.hosting import SystemFailed
from benchmarks.meters import CpuMeter
from benchmarks.rounds import Rounds, Say, Turns, alternate
from benchmarks.settings import Settings
from benchmarks.settling import Settling
from seapost.outbox.append import append_many_async

CONTROL: Final = "new database"
HELD: Final = "old snapshot"
BATCH: Final = 100
SLICE: Final = 3_000
FILL_BATCH: Final = 1_000


def old_snapshot(settings: Settings, dsn: str, say: Say) -> Rounds:
    """A snapshot held since before `settings.churn` deliveries were made and finished."""
    with kernel_database(dsn) as plain, kernel_database(dsn) as pinned, psycopg.connect(pinned) as holder:
        holder.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ
        holder.execute("select count(*) from seapost.delivery_ready")
        size = settings.scaled(SLICE, BATCH)
        turns = {HELD: _turns(pinned, size, churn=settings.churn), CONTROL: _turns(plain, size)}
        return alternate(Rounds(CONTROL, is_pooled=True), turns, {HELD: settings.goal}, say)


def large_tables(settings: Settings, dsn: str, say: Say) -> Rounds:
    """One database with `settings.rows` finished events, and one with as many that wait."""
    with ExitStack() as stack:
        empty, finished, waiting = (stack.enter_context(kernel_database(dsn)) for _ in range(3))

        def load(database: str, write: Callable[[psycopg.Connection[Any], str, int], None]) -> None:
            with psycopg.connect(database, autocommit=True) as connection:
                write(connection, "one", settings.rows)
                connection.execute("vacuum analyze")
                connection.execute("checkpoint")

        with ThreadPoolExecutor() as pool:
            list(pool.map(load, (finished, waiting), (fill.finished, fill.waiting)))
        size = settings.scaled(SLICE, BATCH)
        cases = {f"{settings.rows:,} finished events": finished, f"{settings.rows:,} pending events": waiting}
        turns = {name: _turns(database, size) for name, database in (cases | {CONTROL: empty}).items()}
        return alternate(Rounds(CONTROL, is_pooled=True), turns, dict.fromkeys(cases, settings.survey), say)


def _turns(dsn: str, size: int, *, churn: int = 0) -> Turns:
    """Append `size` events untimed, then claim, receive and acknowledge as many. The churn comes first."""
    size -= size % BATCH
    meter = CpuMeter(dsn, [])
    with asyncio.Runner() as loop:
        connection = loop.run(psycopg.AsyncConnection.connect(dsn, autocommit=True))
        try:
            settling = Settling(connection, "one")
            for _ in range(0, churn, size):
                loop.run(_append(connection, size))
                loop.run(_deliver(settling, size))
            if churn:  # only the dead rows that the snapshot protects remain
                loop.run(connection.execute("vacuum seapost.delivery_ready, seapost.delivery_lease"))
            ended = perf_counter()
            while True:
                loop.run(_append(connection, size))
                settling.took.claim.clear()
                meter.start()
                started = perf_counter()
                settling.discount(started - ended)
                loop.run(_deliver(settling, size))
                ended = perf_counter()
                yield replace(meter.sample(size, ended - started), times_ms=tuple(settling.took.claim))
        finally:
            loop.run(connection.close())


async def _append(connection: psycopg.AsyncConnection[Any], count: int) -> None:
    events = prepare(Measured, 0, count)
    for start in range(0, count, FILL_BATCH):
        async with connection.transaction():
            await append_many_async(connection, events[start : start + FILL_BATCH])


async def _deliver(settling: Settling, count: int) -> None:
    done = 0
    while done < count:
        if not (claims := await settling.claim(min(BATCH, count - done))):
            raise SystemFailed(f"claimed {done} of {count} deliveries")
        await settling.receive(claims)
        await settling.acknowledge(claims)
        done += len(claims)
