"""Drains backlogs with workers that keep running. A backlog is committed at once, so the worker meets all of it.

The clock starts at the first handler call. It stops when the queue is empty or, if some events always fail, when
the last row is committed. The lone event has no backlog and no clock: its figure is CPU time.
"""

import statistics
import time
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import replace
from typing import Final, LiteralString

import psycopg

from benchmarks import entrants, meters
from benchmarks.handlers.workers import Workers, missing_broker
from benchmarks.handlers.workloads import DJANGO_COLUMNS, INCREMENT, RESET, SCHEMA, WORKLOADS, Workload
from benchmarks.hosting import SystemFailed
from benchmarks.rounds import Budget, NotRun, Rounds, Sample, Say, Turns, alternate
from benchmarks.server import fresh_database
from benchmarks.settings import Settings
from benchmarks.systems.seapost import LEFT

SEAPOST: Final = entrants.SEAPOST.name
PGQUEUER: Final = entrants.PGQUEUER.name
PROCRASTINATE: Final = entrants.PROCRASTINATE.name
TASKS_DB: Final = entrants.TASKS_DB.name
REST_SECONDS: Final = 0.03
DRAIN_SECONDS_MAX: Final = 40.0
WARM_UP_SHARE: Final = 0.1
REUSED: Final = "storage, reused"
URGENT_TASKS: Final = 9
KEPT_BACKLOGS: Final = 16

ANALYZE: Final[dict[str, LiteralString]] = {
    SEAPOST: "analyze seapost.delivery_ready",
    PGQUEUER: "analyze pgqueuer",
    PROCRASTINATE: "analyze procrastinate_jobs",
    TASKS_DB: "analyze django_tasks_database_dbtaskresult",
}
QUEUED: Final = {
    SEAPOST: LEFT,
    PGQUEUER: "select count(*) from pgqueuer",
    PROCRASTINATE: "select count(*) from procrastinate_jobs where status in ('todo', 'doing')",
    TASKS_DB: "select count(*) from django_tasks_database_dbtaskresult where status in ('READY', 'RUNNING')",
}
SUCCEEDED: Final = {
    SEAPOST: "select count(*) from seapost.delivery_acknowledgement",
    PGQUEUER: "select count(*) from pgqueuer_log where status = 'successful'",
    PROCRASTINATE: "select count(*) from procrastinate_jobs where status = 'succeeded'",
    TASKS_DB: "select count(*) from django_tasks_database_dbtaskresult where status = 'SUCCESSFUL'",
}
WRITTEN: Final = "select count(*) from effect"
LOST_UPDATES: Final = "select (select count(*) from effect) - sum(total) from counter"
STORED: Final = (
    "select sum(pg_total_relation_size(relid))::bigint from pg_stat_user_tables"
    " where relid not in ('effect'::regclass, 'counter'::regclass)"
)
DROP_WAITING: Final[dict[str, LiteralString]] = {
    SEAPOST: "delete from seapost.delivery_ready",
    PROCRASTINATE: "delete from procrastinate_jobs where status = 'todo'",
}


def compare(settings: Settings, dsn: str, workloads: Sequence[Workload], say: Say) -> dict[str, Rounds]:
    """By baseline, the rounds of the other queue's worker and of the workloads that share it."""
    found: dict[str, Rounds] = {}
    budgets = {one.name: budget_of(settings, one) for one in workloads}
    for baseline in dict.fromkeys(one.baseline for one in workloads):
        say(baseline)
        turns = {one.name: turns_of(settings, dsn, one, SEAPOST) for one in workloads if one.baseline == baseline}
        rival = PROCRASTINATE if WORKLOADS[baseline].is_django else PGQUEUER
        turns[rival] = turns_of(settings, dsn, WORKLOADS[baseline], rival)
        found[baseline] = alternate(Rounds(rival), turns, budgets, say)
    return found


def budget_of(settings: Settings, workload: Workload) -> Budget:
    """How long the workload may run."""
    budget = settings.goal if workload.has_goal else settings.survey
    return replace(budget, seconds_max=min(budget.seconds_max, workload.seconds_max))


def missing(system: str) -> str | None:
    """Why the system cannot run here; None when it can."""
    return next((one.missing() for one in (*entrants.RIVALS, entrants.TASKS_DB) if one.name == system), None)


def turns_of(settings: Settings, dsn: str, workload: Workload, system: str) -> Turns:
    """One system's worker as a contestant."""
    if reason := missing(system):
        raise NotRun(reason)
    if workload.transport == "NATS" and (reason := missing_broker()):
        raise NotRun(reason)
    with ExitStack() as stack:
        worker = Drainer(stack, dsn, workload, system)
        turn, warm_up = (worker.trickle, 2) if workload.is_lone else (worker.drain, WARM_UP_SHARE)
        turn = worker.overtake if workload.is_overtaken else turn
        yield turn(settings.scaled(round(workload.events * warm_up)))
        while True:
            yield turn(settings.scaled(workload.events))


def peak_mib(dsn: str, workload: Workload, events: int) -> float | None:
    """The dispatcher's peak resident memory for one backlog; None where the operating system does not tell."""
    with ExitStack() as stack:
        worker = Drainer(stack, dsn, workload, SEAPOST)
        worker.drain(events)
        return meters.peak_mib(worker.process_id)


def stored_bytes(dsn: str, workload: Workload, events: int) -> dict[str, float]:
    """What a delivered backlog adds to Seapost's tables and indexes per event, and the part that later events reuse."""
    with ExitStack() as stack:
        worker = Drainer(stack, dsn, workload, SEAPOST)

        def size_after(statement: LiteralString) -> float:
            worker.queue.execute(statement)
            return meters.scalar(worker.queue, STORED) / events

        empty = size_after("vacuum")
        worker.drain(events)
        delivered = size_after("vacuum")
        compacted = size_after("vacuum full seapost.delivery_ready, seapost.delivery_lease")
        return {workload.name: delivered - empty, REUSED: delivered - compacted}


def kept_bytes(dsn: str, workload: Workload, system: str, tasks: int) -> float:
    """What a finished task adds to the system's tables and indexes, once vacuum lets later tasks reuse dead space."""
    with ExitStack() as stack:
        worker = Drainer(stack, dsn, workload, system)
        sizes: list[int] = []
        for _ in range(1 + KEPT_BACKLOGS):
            worker.drain(tasks)
            worker.queue.execute("vacuum (index_cleanup on)")
            sizes.append(meters.scalar(worker.queue, STORED))
        return (sizes[-1] - sizes[0]) / (KEPT_BACKLOGS * tasks)


class Drainer:
    """One system's running worker, on a new database."""

    def __init__(self, stack: ExitStack, dsn: str, workload: Workload, system: str) -> None:
        self._workload, self._system, self._succeeded = workload, system, 0
        database = stack.enter_context(fresh_database(dsn))
        consumer = stack.enter_context(fresh_database(dsn)) if workload.is_separate else database
        self.queue, self._effects = (
            stack.enter_context(psycopg.connect(one, autocommit=True)) for one in (database, consumer)
        )
        self._effects.execute(SCHEMA.encode())
        if workload.is_django:
            self._effects.execute(DJANGO_COLUMNS)
        self._workers = workers = Workers(stack, database, workload, consumer)
        start, self._append = {
            SEAPOST: (workers.start_seapost, workers.append_seapost),
            PGQUEUER: (workers.start_pgqueuer, workers.append_pgqueuer),
            PROCRASTINATE: (workers.start_procrastinate, workers.append_procrastinate),
            TASKS_DB: (workers.start_tasks_db, workers.append_tasks_db),
        }[system]
        self.process_id = start()
        self._meter = meters.CpuMeter(dsn, workers.process_ids)

    def drain(self, events: int) -> Sample:
        """One backlog. Raises SystemFailed when the worker fails, is too slow or leaves wrong results."""
        workload, workers, progress = self._workload, self._workers, self._workers.progress
        expected = sum(not workload.fails(number) for number in range(events))
        self._effects.execute(RESET.encode())
        progress.reset()
        with self.queue.transaction():
            self._append(self.queue, range(events))
            self.queue.execute(ANALYZE[self._system])
            self._meter.start()

        def is_done() -> bool:
            if progress.returns < expected:
                return False
            if workload.fails_every:
                return meters.scalar(self._effects, WRITTEN) >= expected
            return meters.scalar(self.queue, QUEUED[self._system]) == 0

        workers.wait_for_start(lambda: progress.started_at)
        if not workers.wait(is_done, DRAIN_SECONDS_MAX):
            raise workers.failure(f"did not finish {expected:,} events within {DRAIN_SECONDS_MAX:g} s")
        sample = self._meter.sample(expected, time.monotonic() - progress.started_at)
        self._finish(expected)
        return sample

    def overtake(self, events: int) -> Sample:
        """Urgent tasks, each behind a backlog of this size. The value is their median wait in milliseconds."""
        workers, progress = self._workers, self._workers.progress
        self._effects.execute(RESET.encode())
        progress.reset()
        with self.queue.transaction():
            self._append(self.queue, backlog := range(events))
            self.queue.execute(ANALYZE[self._system])
        workers.wait_for_start(lambda: progress.returns >= events * WARM_UP_SHARE / 2)
        waits: list[float] = []
        for number in range(-URGENT_TASKS, 0):
            time.sleep(-number * REST_SECONDS)  # or each would arrive just after a claim
            with self.queue.transaction():
                self._append(self.queue, backlog := range(backlog.stop, events + progress.returns))
                self._append(self.queue, range(number, number + 1))
                committed_at = time.monotonic()
            if not workers.wait(lambda since=committed_at: progress.urgent_at > since, DRAIN_SECONDS_MAX):
                raise workers.failure(f"did not start an urgent task within {DRAIN_SECONDS_MAX:g} s")
            waits.append((progress.urgent_at - committed_at) * 1e3)
        self.queue.execute(DROP_WAITING[self._system])
        self._wait_for(QUEUED[self._system], 0)
        verify(self._effects, self._workload, progress.returns)
        self.queue.execute("vacuum")  # or autovacuum would clean up during the other system's turn
        return Sample(statistics.median(waits), times_ms=tuple(waits))

    def trickle(self, events: int, rest_seconds: float = REST_SECONDS) -> Sample:
        """Lone events. The value is the CPU time of the worker and its sessions, in microseconds per event."""
        own_ids = [one.info.backend_pid for one in (self.queue, self._effects)]
        self._effects.execute(RESET.encode())
        self._meter.start()
        before = self._sessions_seconds(own_ids)
        for number in range(events):
            self._append(self.queue, range(number, number + 1))
            self._wait_for(WRITTEN, number + 1)
            time.sleep(rest_seconds)
        self._wait_for(QUEUED[self._system], 0)
        after, whole = self._sessions_seconds(own_ids), self._meter.sample(events, 1)
        self._finish(events)
        if whole.server_us is None or whole.client_us is None:
            raise NotRun("needs Linux, and a server on this machine")
        server_us = (after - before) * 1e6 / events
        return Sample(server_us + whole.client_us, server_us, whole.client_us)

    def _sessions_seconds(self, own_ids: Sequence[int]) -> float:
        """With the sessions that have ended, or a worker that reconnects would seem to cost the server nothing."""
        return sum(meters.backend_seconds(self.queue, own_ids).values()) + (meters.ended_cpu_seconds(self.queue) or 0)

    def _wait_for(self, query: str, count: int) -> None:
        if not self._workers.wait(lambda: meters.scalar(self.queue, query) == count, DRAIN_SECONDS_MAX):
            raise self._workers.failure(f"did not finish an event within {DRAIN_SECONDS_MAX:g} s")

    def _finish(self, expected: int) -> None:
        self._succeeded += expected
        if self._workload.fails_every:
            self._drop_retries()
        elif (succeeded := meters.scalar(self.queue, SUCCEEDED[self._system])) != self._succeeded:
            raise SystemFailed(f"{succeeded} events are recorded as done, not {self._succeeded}")
        verify(self._effects, self._workload, expected)

    def _drop_retries(self) -> None:
        """They would run during the other system's turn."""

        def is_empty() -> bool:
            if self._system == SEAPOST:
                self.queue.execute("delete from seapost.delivery_ready where attempt_count > 0")
            return meters.scalar(self.queue, QUEUED[self._system]) == 0

        if not self._workers.wait(is_empty, DRAIN_SECONDS_MAX):
            raise self._workers.failure("did not release its failed events")


def verify(connection: meters.Connection, workload: Workload, expected: int) -> None:
    """Raise SystemFailed for wrong results, which must not be reported as a rate."""
    if duplicates := meters.scalar(connection, "select count(*) - count(distinct number) from effect"):
        raise SystemFailed(f"duplicate rows: {duplicates}")
    if workload.statement and (written := meters.scalar(connection, WRITTEN)) != expected:
        raise SystemFailed(f"{written} rows were written, not {expected}")
    if workload.statement == INCREMENT and meters.scalar(connection, LOST_UPDATES):
        raise SystemFailed("the counters do not add up to the rows inserted")
