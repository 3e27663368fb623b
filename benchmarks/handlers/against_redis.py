"""Tasks of a `seapost.Queue` beside the queues on Redis and PgQueuer: drains, CPU time, memory and enqueueing."""

import os
import shutil
import signal
import sys
import time
from collections.abc import Iterable
from contextlib import ExitStack, suppress
from dataclasses import dataclass, replace
from importlib.metadata import version
from typing import Final

import psycopg

from benchmarks import entrants, machine, meters
from benchmarks.handlers.measure import DRAIN_SECONDS_MAX, QUEUED, SUCCEEDED
from benchmarks.handlers.peers import (
    ASYNC,
    DRAMATIQ,
    HUEY,
    IN_PROCESS,
    IN_WORKER,
    KEEPING,
    PEERS,
    PLAIN,
    PREFORK,
    TASKIQ_PLAIN,
    Peer,
)
from benchmarks.handlers.workers import Workers
from benchmarks.handlers.workloads import COMPUTING_TASKS, EMPTY_IN_CHILDREN, EMPTY_TASKS, SLEEPING_TASKS, Workload
from benchmarks.hosting import SystemFailed
from benchmarks.rounds import Budget, NotRun, Rounds, Sample, Say, Turns, alternate
from benchmarks.server import fresh_database
from benchmarks.settings import Settings

EMPTY: Final = f"Empty jobs, {EMPTY_TASKS.concurrency} at once"
SLEEPING: Final = f"Jobs that sleep {SLEEPING_TASKS.wait_seconds * 1e3:.0f} ms, {SLEEPING_TASKS.concurrency} at once"
ENQUEUE: Final = "Enqueue, one job at a time"
IN_CHILDREN: Final = f"Empty jobs in {EMPTY_IN_CHILDREN.concurrency} child processes"
COMPUTING: Final = f"CPU-bound jobs, {COMPUTING_TASKS.concurrency} at once"
RESULTS: Final = "Empty jobs that keep a result"
APP: Final = "import benchmarks.handlers.peer_app as app; app."
JOBS_MAX: Final = 20_000


@dataclass(frozen=True, slots=True)
class Plan:
    """One workload. Turns have a length instead of a size, so a slower machine needs no more time."""

    workload: Workload
    turn_seconds: float
    budget: Budget
    left_out: tuple[Peer, ...] = ()
    peers: tuple[Peer, ...] = IN_WORKER
    has_worker: bool = True
    favourite: Peer = DRAMATIQ
    """The likely fastest on Redis. Rounds continue until the ratios to it converge."""


PLANS: Final = {
    # The README also divides by PgQueuer, and no round is added for that ratio. Eight are too few for it.
    EMPTY: Plan(EMPTY_TASKS, 1.0, Budget(16, 0, 24, 90)),
    SLEEPING: Plan(SLEEPING_TASKS, 0.8, Budget(4, 0, 12, 30), (KEEPING,)),
    ENQUEUE: Plan(
        EMPTY_TASKS, 0.2, Budget(8, 0, 16, 6), (ASYNC, KEEPING, TASKIQ_PLAIN), has_worker=False, favourite=HUEY
    ),
    IN_CHILDREN: Plan(EMPTY_IN_CHILDREN, 1.0, Budget(8, 0, 16, 30), peers=(IN_PROCESS, PREFORK), favourite=PREFORK),
    COMPUTING: Plan(COMPUTING_TASKS, 1.0, Budget(6, 0, 12, 30), peers=(IN_PROCESS, PLAIN, PREFORK), favourite=PREFORK),
}


@dataclass(frozen=True, slots=True)
class Comparison:
    """The workloads, the versions of each peer, and that of Redis."""

    workloads: dict[str, Rounds]
    versions: dict[str, str]
    redis: str


def missing() -> str | None:
    """Why this cannot be measured here; None when it can."""
    if shutil.which("redis-server") is None:
        return "redis-server is not installed"
    return None if sys.platform == "linux" else "needs Linux"


def compare(settings: Settings, dsn: str, say: Say) -> Comparison:
    """Measure each workload in paired rounds."""
    workloads: dict[str, Rounds] = {}
    for title, plan in PLANS.items():
        say(title)
        turns = {one.name: _turns(settings, dsn, plan, one) for one in plan.peers if one not in plan.left_out}
        budget = replace(plan.budget, rounds_max=min(plan.budget.rounds_max, settings.goal.rounds_max))
        rounds = alternate(Rounds(plan.favourite.name), turns, dict.fromkeys(turns, budget), say)
        workloads[title] = against_fastest(rounds)
    kept = {name: one for name, one in workloads[EMPTY].samples.items() if name in {PLAIN.name, KEEPING.name}}
    workloads[RESULTS] = Rounds(PLAIN.name, samples=kept)
    return Comparison(workloads, {name: _versions(one) for name, one in PEERS.items()}, machine.redis())


def against_fastest(rounds: Rounds) -> Rounds:
    """The same rounds, with the fastest queue on Redis as their reference."""
    on_redis = [name for name in rounds.samples if PEERS[name].is_on_redis]
    return replace(rounds, reference=max(on_redis, key=lambda name: rounds.median(name) or 0, default=rounds.reference))


def _versions(peer: Peer) -> str:
    find = version if peer.system == PLAIN.system else entrants.rival_version
    return ", ".join(f"{package} {find(package)}" for package in peer.packages)


def _turns(settings: Settings, dsn: str, plan: Plan, peer: Peer) -> Turns:
    if peer.system != PLAIN.system and (reason := replace(entrants.PGQUEUER, package=peer.system).missing()):
        raise NotRun(reason)
    with ExitStack() as stack:
        queue = Contestant(stack, dsn, plan.workload, peer, has_worker=plan.has_worker)
        turn, jobs = queue.drain if plan.has_worker else queue.enqueue, plan.workload.events
        while True:
            sample = turn(settings.scaled(jobs))
            waves = min(JOBS_MAX, sample.value * plan.turn_seconds) / plan.workload.concurrency
            jobs = max(1, round(waves)) * plan.workload.concurrency
            yield sample


class Contestant:
    """One peer's producer and worker, on a new database or a Redis of its own."""

    def __init__(self, stack: ExitStack, dsn: str, workload: Workload, peer: Peer, *, has_worker: bool) -> None:
        database = stack.enter_context(fresh_database(dsn))
        self._database = stack.enter_context(psycopg.connect(database, autocommit=True))
        self._peer, self._jobs = peer, 0
        self._workers = workers = Workers(stack, database, workload, database)
        python = sys.executable if peer.system == PLAIN.system else entrants.RIVAL_PYTHON
        workers.use_peer(peer)
        redis = workers.process_ids
        self._ask = workers.start_producer(python, APP + "produce()")
        self._ask("enqueue 0")
        self._client = workers.start(python, "-c", APP + "system.work()") if has_worker else workers.process_ids[-1]
        # Parents come first, so that a supervisor cannot replace a killed child.
        stack.callback(lambda: _signal(meters.family(self._client), signal.SIGKILL))
        self._meter = meters.CpuMeter(dsn, [self._client], server_ids=redis)

    def drain(self, jobs: int) -> Sample:
        """One backlog. Raises SystemFailed when the worker fails or is too slow, or a job does not run exactly once."""
        workers, progress = self._workers, self._workers.progress
        progress.reset()
        # Redis shows each job at once.
        suspended = meters.family(self._client) if self._peer.is_on_redis and self._jobs else []
        _signal(suspended, signal.SIGSTOP)
        self._ask(f"fill {jobs}")
        self._meter.start()
        _signal(suspended, signal.SIGCONT)
        self._ask("release")
        self._jobs += jobs
        workers.wait_for_start(lambda: progress.started_at)
        if not workers.wait(lambda: progress.returns >= jobs and not self._count(QUEUED), DRAIN_SECONDS_MAX):
            raise workers.failure(f"did not finish {jobs:,} jobs within {DRAIN_SECONDS_MAX:g} s")
        sample = self._meter.sample(jobs, time.monotonic() - progress.started_at)
        if progress.returns != jobs:
            raise SystemFailed(f"{progress.returns} jobs ran, not {jobs}")
        self._verify(SUCCEEDED)
        return replace(sample, mib=max(meters.peak_mib(one) or 0 for one in meters.family(self._client)))

    def enqueue(self, jobs: int) -> Sample:
        """Single calls, with no worker running. On PostgreSQL each is a transaction."""
        self._meter.start()
        sample = self._meter.sample(jobs, float(self._ask(f"enqueue {jobs}")))
        self._jobs += jobs
        self._verify(QUEUED)
        return sample

    def _count(self, queries: dict[str, str]) -> int | None:
        return None if self._peer.is_on_redis else meters.scalar(self._database, queries[self._peer.system])

    def _verify(self, queries: dict[str, str]) -> None:
        if (recorded := self._count(queries)) not in {None, self._jobs}:
            raise SystemFailed(f"{recorded} jobs are recorded, not {self._jobs}")


def _signal(process_ids: Iterable[int], number: int) -> None:
    for one in process_ids:
        with suppress(ProcessLookupError):
            os.kill(one, number)
