"""`make bench-retention`: what everybody else feels while a partition of old events leaves.

Two producers append one event per transaction and one session claims and settles, without a pause. Meanwhile the
oldest partition, full of archived events, is removed: alone, beside a transaction that has read events and stays open
for a while, and at guard level strict.
"""

import argparse
import asyncio
import os
import time
from collections.abc import Callable, Generator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any, Final

import psycopg

from benchmarks import fill
from benchmarks.events import Measured, kernel_database
from benchmarks.server import measured_server
from benchmarks.settling import Settling
from seapost.contracts.envelope import SINGLE_TENANT, build_envelope
from seapost.database.installer import migrate
from seapost.outbox.append import append_many_async
from seapost.upkeep.retention import Removal, Retention, RetentionSettings

ROWS: Final = 1_000_000
CALM_SECONDS: Final = 5.0
READER_SECONDS: Final = 5.0
PRODUCERS: Final = 2
OLD_DAYS: Final = 101
CASES: Final = {"lean": (False, False), "reader": (True, False), "strict": (False, True)}
"""Name to whether a reader stays open beside it, and whether the guard level is strict."""
FILLER: Final = "x" * 600

_CLOCK: Final = "create or replace function seapost.clock_now() returns timestamptz language sql volatile as "
_THEN: Final = _CLOCK + "'select pg_catalog.clock_timestamp() - interval ''101 days'''"
_NOW: Final = _CLOCK + "'select pg_catalog.clock_timestamp()'"
_ARCHIVED: Final = """
    with a as (
        insert into seapost.archive (source_kind, source_id, started_at, sealed_at, member_count, source_digest,
            manifest, location)
        values ('event', 'bench', now(), now(), 0, sha256(''), 'bench', 'nowhere')
        returning archive_id, manifest_digest),
    b as (
        insert into seapost.recovery_baseline (archive_id, manifest_digest, runtime_version, evidence, approved_by,
            approved_at)
        select archive_id, manifest_digest, '1', '', 'bench', now() from a),
    k as (
        insert into seapost.archived_kind (producer, event_type, schema_version, aggregate_kind)
        values ('bench', 'filled', '1', 'filled') returning kind_id)
    insert into seapost.archived_event
    select e.event_id, e.aggregate_revision, a.archive_id, k.kind_id, e.digest, e.aggregate_id
    from seapost.event as e cross join a cross join k"""


@dataclass(slots=True)
class Felt:
    """Milliseconds of every append and settle, with the moment at which it began."""

    calls: list[tuple[float, float]] = field(default_factory=list[tuple[float, float]])

    def worst(self, since: float, until: float = float("inf")) -> float:
        """The longest call of a time."""
        return max((took for began, took in self.calls if since <= began < until), default=0.0)

    def above(self, milliseconds: float, since: float) -> int:
        """How many calls took longer since a moment."""
        return sum(took > milliseconds for began, took in self.calls if began >= since)

    def usual(self, until: float) -> float:
        """The call that 999 of 1,000 undercut before a moment."""
        found = sorted(took for began, took in self.calls if began < until)
        return found[len(found) * 999 // 1000]


@contextmanager
def old_partition(dsn: str, rows: int, *, strict: bool) -> Generator[str]:
    """A database whose first partition is full of archived events and old enough to leave."""
    with kernel_database(dsn) as target:
        if strict:
            migrate(target, guards="strict")
        with psycopg.connect(target, autocommit=True) as connection:
            connection.execute(_THEN)
            connection.execute("select seapost.retention_set_v1(1, 2, 90, 180, 'bench')")
            Retention(connection, actor="bench").extend()
            connection.execute(_NOW)
            connection.execute("set session_replication_role = replica")  # strict would read what is no envelope
            fill.finished(connection, "one", rows, until_seconds=OLD_DAYS * 86_400)
            connection.execute(_ARCHIVED)
            connection.execute("vacuum analyze")
        yield target


async def measure(target: str, *, reader: bool) -> tuple[Felt, float, Removal]:
    """Load, then the removal beside it; what was felt, when the removal began, and what it did."""
    felt, stopped = Felt(), asyncio.Event()

    async def produce(first: int) -> None:
        number = first
        async with await psycopg.AsyncConnection.connect(target) as connection:
            while not stopped.is_set():
                number += 1
                content = Measured(number=number, filler=FILLER)
                event = build_envelope(content, key=f"bench-{number}", revision=1, tenant=SINGLE_TENANT)
                began = time.perf_counter()
                async with connection.transaction():
                    await append_many_async(connection, [event])
                felt.calls.append((began, (time.perf_counter() - began) * 1_000))

    async def settle() -> None:
        async with await psycopg.AsyncConnection.connect(target, autocommit=True) as connection:
            settling = Settling(connection, "one")
            while not stopped.is_set():
                began = time.perf_counter()
                claims = await settling.claim(100)
                if claims:
                    await settling.acknowledge(claims)
                felt.calls.append((began, (time.perf_counter() - began) * 1_000))
                await asyncio.sleep(0.005)

    async with asyncio.TaskGroup() as group:
        for number in range(PRODUCERS):
            group.create_task(produce(number * 1_000_000))
        group.create_task(settle())
        await asyncio.sleep(CALM_SECONDS)
        began = time.perf_counter()
        work = asyncio.to_thread(_remove, target)
        removal = await (_beside_a_reader(target, work) if reader else work)
        stopped.set()
    return felt, began, removal


async def _beside_a_reader(target: str, work: Any) -> Removal:  # noqa: ANN401 - an awaitable
    async with await psycopg.AsyncConnection.connect(target) as connection:
        await connection.execute("select from seapost.event limit 1")
        task = asyncio.ensure_future(work)
        await asyncio.sleep(READER_SECONDS)
        await connection.rollback()
    return await task


def _remove(target: str) -> Removal:
    with psycopg.connect(target, autocommit=True) as connection:
        removal = Retention(connection, actor="bench", settings=RetentionSettings()).remove("event")
        assert removal is not None  # noqa: S101 - it was made so
        return removal


def main(say: Callable[[str], object] = print) -> None:
    """Measure the cases and tell them."""
    parser = argparse.ArgumentParser(prog="benchmarks.retention")
    parser.add_argument("--rows", type=int, default=ROWS, help="events in the partition that leaves")
    parser.add_argument("--cases", nargs="+", choices=CASES, default=list(CASES))
    options = parser.parse_args()
    rows: int = options.rows
    with measured_server(os.environ.get("BENCH_DSN")) as dsn:
        for name in options.cases:
            reader, strict = CASES[name]
            with old_partition(dsn, rows, strict=strict) as target:
                felt, began, removal = asyncio.run(measure(target, reader=reader))
            seconds = time.perf_counter() - began
            say(
                f"{name}: {removal.left} events left in about {seconds:.0f} s; calls before: p99.9"
                f" {felt.usual(began):.1f} ms, worst {felt.worst(0, began):.1f} ms; during: worst"
                f" {felt.worst(began):.1f} ms, a call above 50 ms: {felt.above(50, began)} times"
            )


if __name__ == "__main__":
    main()
