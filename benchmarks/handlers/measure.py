"""Drains each backlog with each system in turn, on a fresh database of one server.

The clock starts at the first handler call. It stops when the queue is empty or, if some events always fail, when
the last row is committed.
"""

from __future__ import annotations

import statistics
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from typing import Final

import psycopg
from typing_extensions import override

from benchmarks import entrants, meters
from benchmarks.handlers.workers import Workers, missing_broker
from benchmarks.handlers.workloads import INCREMENT, SCHEMA, WORKLOADS, Workload
from benchmarks.hosting import SystemFailed
from benchmarks.server import fresh_database
from benchmarks.systems.seapost import LEFT

SEAPOST: Final = "Seapost"
PGQUEUER: Final = "PgQueuer"
DRAIN_SECONDS_MAX: Final = 40.0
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

    @override
    def __str__(self) -> str:
        return f"{self.done:,} of {self.expected:,} in {self.seconds:.2f} s"


@dataclass(slots=True)
class Comparison:
    """One workload: by system, its repetitions or the reason why it has none."""

    workload: Workload
    drains: dict[str, list[Drain]] = field(default_factory=dict[str, list[Drain]])
    failures: dict[str, str] = field(default_factory=dict[str, str])

    def note(self, system: str, result: Drain | str) -> None:
        """Add a repetition, or the reason why the system has no rate."""
        if isinstance(result, str):
            self.failures[system] = result.splitlines()[0]
            _ = self.drains.pop(system, None)
        else:
            self.drains.setdefault(system, []).append(result)

    def rate(self, system: str) -> float | None:
        """The median of the rates."""
        return statistics.median(rates) if (rates := self.rates(system)) else None

    def rates(self, system: str) -> list[float]:
        """Events per second of each repetition."""
        return [one.done / one.seconds for one in self.drains.get(system, [])]


def compare(
    dsn: str, workloads: Sequence[Workload], say: Callable[[str], None], *, scale: float, repetitions: int
) -> list[Comparison]:
    """Measure the workloads with their backlogs multiplied by `scale`; a failure stops nothing else."""

    def scaled(workload: Workload) -> Workload:
        return replace(workload, events=max(EVENTS_MIN, round(workload.events * scale)))

    found = [Comparison(scaled(one)) for one in workloads]
    turns: dict[tuple[str, Workload], list[Comparison]] = {}
    for one in found:
        turns[SEAPOST, one.workload] = [one]
        if not one.workload.is_memory:
            baseline = scaled(WORKLOADS[one.workload.baseline or one.workload.name])
            turns.setdefault((PGQUEUER, baseline), []).append(one)
    for repetition in range(repetitions):
        for (system, workload), rows in reversed(turns.items()) if repetition % 2 else turns.items():
            if system in rows[0].failures or (workload.is_memory and repetition):
                continue
            try:
                result = missing(workload, system) or drain(dsn, workload, system)
            except Exception as error:  # noqa: BLE001 - reported in the workload's row
                result = f"failed: {error}"
            say(f"{workload.name}, {system}: {result}")
            for row in rows:
                row.note(system, result)
    return found


def missing(workload: Workload, system: str) -> str | None:
    """Why this machine cannot run the measurement; None when it can."""
    if system == PGQUEUER:
        return entrants.PGQUEUER.missing()
    return missing_broker() if workload.transport == "NATS" else None


def drain(dsn: str, workload: Workload, system: str) -> Drain:
    """One measurement. Raises SystemFailed when the worker fails or its results are wrong."""
    expected = sum(not workload.fails(number) for number in range(workload.events))
    with ExitStack() as stack:
        database = stack.enter_context(fresh_database(dsn))
        consumer = stack.enter_context(fresh_database(dsn)) if workload.is_separate else database
        queue, effects = (stack.enter_context(psycopg.connect(one, autocommit=True)) for one in (database, consumer))
        _ = effects.execute(SCHEMA.encode())
        workers = Workers(stack, database, workload, consumer)
        process_id = workers.start_seapost() if system == SEAPOST else workers.start_pgqueuer()
        progress = workers.progress

        def is_done() -> bool:
            if progress.returns < expected:
                return False
            if workload.fails_every:
                return meters.scalar(effects, WRITTEN) >= expected
            return meters.scalar(queue, QUEUED[system]) == 0

        workers.wait_for_start(lambda: progress.started_at)
        _ = workers.wait(is_done, DRAIN_SECONDS_MAX)
        seconds = time.monotonic() - progress.started_at
        done = expected if workload.fails_every else meters.scalar(queue, SUCCEEDED[system])
        if workload.statement:
            done = min(done, meters.scalar(effects, WRITTEN))
        verify(effects, workload)
        return Drain(expected, done, seconds, progress.returns, meters.peak_mib(process_id))


def verify(connection: meters.Connection, workload: Workload) -> None:
    """Raise SystemFailed for wrong results, which must not be reported as a rate."""
    if duplicates := meters.scalar(connection, "select count(*) - count(distinct number) from effect"):
        message = f"duplicate rows: {duplicates}"
        raise SystemFailed(message)
    if workload.statement == INCREMENT and meters.scalar(connection, LOST_UPDATES):
        message = "the counters do not add up to the rows inserted"
        raise SystemFailed(message)
