"""Drains each backlog with each system in turn, on a fresh database of one server.

The clock starts at the first handler call. It stops when the last row is committed or, for a handler that writes
nothing, when the last event is recorded as done.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from typing import Final

import psycopg

from benchmarks import meters
from benchmarks.handlers.workers import Workers
from benchmarks.handlers.workloads import INCREMENT, SCHEMA, Workload
from benchmarks.hosting import SystemFailed
from benchmarks.server import fresh_database
from benchmarks.systems.seapost import LEFT

SEAPOST: Final = "Seapost"
PGQUEUER: Final = "PgQueuer"
DRAIN_SECONDS_MAX: Final = 40.0
QUICK_SCALE: Final = 0.2
EVENTS_MIN: Final = 20

QUEUED: Final = {SEAPOST: LEFT, PGQUEUER: "select count(*) from pgqueuer"}
SUCCEEDED: Final = {
    SEAPOST: "select count(*) from seapost.outbox_deliveries where status = 'acknowledged'",
    PGQUEUER: "select count(*) from pgqueuer_log where status = 'successful'",
}
WRITTEN: Final = "select count(*) from effect"
LOST_UPDATES: Final = "select (select count(*) from effect) - sum(total) from counter"


@dataclass(frozen=True, slots=True)
class Drain:
    """One system on one backlog.

    Attributes:
        expected: events whose handler does not raise.
        done: those of them that the database shows as done.
        returns: handler calls that returned; more than `done` means that work was repeated.
        peak_mib: the worker's peak resident memory; None where the operating system does not tell.
    """

    expected: int
    done: int
    seconds: float
    returns: int
    peak_mib: float | None
    versions: dict[str, str] = field(default_factory=dict[str, str])


@dataclass(slots=True)
class Comparison:
    """One workload: by system, its repetitions or the reason why it has none."""

    workload: Workload
    drains: dict[str, list[Drain]] = field(default_factory=dict[str, list[Drain]])
    failures: dict[str, str] = field(default_factory=dict[str, str])


def compare(
    dsn: str, workloads: Sequence[Workload], say: Callable[[str], None], *, scale: float, repetitions: int
) -> list[Comparison]:
    """Measure the workloads with their backlogs multiplied by `scale`; a failure stops nothing else."""
    found = [Comparison(replace(one, events=max(EVENTS_MIN, round(one.events * scale)))) for one in workloads]
    for one in found:
        for system in [SEAPOST] if one.workload.is_memory else [SEAPOST, PGQUEUER] * repetitions:
            if system in one.failures:
                continue
            try:
                result = drain(dsn, one.workload, system)
            except SystemFailed as error:
                one.failures[system] = str(error).splitlines()[0]
                _ = one.drains.pop(system, None)
                say(f"{one.workload.name}, {system}: {error}")
            else:
                one.drains.setdefault(system, []).append(result)
                say(f"{one.workload.name}, {system}: {result.done:,} of {result.expected:,} in {result.seconds:.2f} s")
    return found


def drain(dsn: str, workload: Workload, system: str) -> Drain:
    """One measurement. Raises SystemFailed when the worker fails or its results are wrong."""
    expected = sum(not workload.fails(number) for number in range(workload.events))
    with fresh_database(dsn) as database, psycopg.connect(database, autocommit=True) as watcher, ExitStack() as stack:
        _ = watcher.execute(SCHEMA.encode())
        workers = Workers(stack, database, workload)
        process_id = workers.start_seapost() if system == SEAPOST else workers.start_pgqueuer()
        progress = workers.progress

        def is_done() -> bool:
            if progress.returns < expected:
                return False
            if workload.statement:
                return meters.scalar(watcher, WRITTEN) >= expected
            return meters.scalar(watcher, QUEUED[system]) == 0

        workers.wait_for_start(lambda: progress.started_at)
        _ = workers.wait(is_done, DRAIN_SECONDS_MAX)
        seconds = time.monotonic() - progress.started_at
        done = meters.scalar(watcher, WRITTEN if workload.statement else SUCCEEDED[system])
        verify(watcher, workload)
        return Drain(expected, done, seconds, progress.returns, meters.peak_mib(process_id), workers.versions)


def verify(connection: meters.Connection, workload: Workload) -> None:
    """Raise SystemFailed for wrong results, which must not be reported as a rate."""
    if duplicates := meters.scalar(connection, "select count(*) - count(distinct number) from effect"):
        message = f"duplicate rows: {duplicates}"
        raise SystemFailed(message)
    if workload.statement == INCREMENT and meters.scalar(connection, LOST_UPDATES):
        message = "the counters do not add up to the rows inserted"
        raise SystemFailed(message)
