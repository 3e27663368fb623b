"""The same Celery task on Redis, on Seapost, and relayed by Seapost to Redis: its rates and its CPU time."""

import os
import shutil
import time
from contextlib import ExitStack
from dataclasses import dataclass, replace
from importlib.metadata import version
from importlib.util import find_spec
from typing import Final

import psycopg

from benchmarks import machine, meters
from benchmarks.entrants import CELERY_ON_REDIS, CELERY_OUTBOX, rival_version
from benchmarks.handlers import against_outbox
from benchmarks.handlers.against_outbox import RELAY
from benchmarks.handlers.measure import DRAIN_SECONDS_MAX, QUEUED, SEAPOST, SUCCEEDED, WARM_UP_SHARE, verify
from benchmarks.handlers.workers import Workers
from benchmarks.handlers.workloads import CELERY, CELERY_CONCURRENCY, DJANGO_COLUMNS, RESET, SCHEMA
from benchmarks.hosting import SystemFailed
from benchmarks.rounds import NotRun, Rounds, Sample, Say, Turns, alternate
from benchmarks.server import fresh_database
from benchmarks.settings import Settings

REDIS: Final = CELERY_ON_REDIS.name
DRAIN: Final = "Drain of Celery's tasks"
DELAY: Final = "`delay`, 1 per transaction"
CPU: Final = "A task from `delay` to its row"
SESSIONS_MAX: Final = {REDIS: CELERY_CONCURRENCY, RELAY: CELERY.events // 3}
"""The relay's count includes Seapost's pools. Reconnecting for each task exceeds it in the first full turn."""
SESSIONS: Final = "select sessions from pg_stat_database where datname = current_database()"


@dataclass(frozen=True, slots=True)
class Comparison:
    """The workloads, and a sentence on what ran, so that they can be published without the rest of a run."""

    conditions: str
    workloads: dict[str, Rounds]


def missing() -> str | None:
    """Why this cannot be measured here; None when it can."""
    if shutil.which("redis-server") is None:
        return "redis-server is not installed"
    return CELERY_ON_REDIS.missing() if find_spec("celery") else "the celery extra is not installed"


def compare(settings: Settings, dsn: str, say: Say) -> Comparison:
    """Measure each workload in paired rounds."""
    budget = replace(settings.survey, seconds_max=min(settings.survey.seconds_max, CELERY.seconds_max))
    workloads: dict[str, Rounds] = {}
    shape, before = machine.shape(), os.getloadavg()[0]
    for name in (DRAIN, DELAY, CPU):
        say(name)
        turns = {system: _turns(settings, dsn, name, system) for system in (SEAPOST, RELAY, REDIS)}
        workloads[name] = alternate(Rounds(REDIS), turns, dict.fromkeys(turns, budget), say)
    workloads |= against_outbox.compare(settings, dsn, budget, say)
    conditions = (
        f"on {shape['cores']} cores shared by all processes, with Python {shape['python']}, PostgreSQL "
        f"{machine.server(dsn)['postgresql']}, Django {version('django')}, Celery {version('celery')}, "
        f"{CELERY_OUTBOX.name} {rival_version(CELERY_OUTBOX.package) or '(not installed)'} and Redis "
        f"{machine.redis()}. The load average was {before:.1f} before and "
        f"{os.getloadavg()[0]:.1f} after."
    )
    return Comparison(conditions, workloads)


def _turns(settings: Settings, dsn: str, name: str, system: str) -> Turns:
    with ExitStack() as stack:
        project = Project(stack, dsn, system, has_worker=name != DELAY)
        turn = {DRAIN: project.drain, DELAY: project.delay, CPU: project.cpu}[name]
        yield turn(settings.scaled(round(CELERY.events * WARM_UP_SHARE)))
        while True:
            yield turn(settings.scaled(CELERY.events))


class Project:
    """A Django project in one setup, on a new database, with a process that calls its task."""

    def __init__(self, stack: ExitStack, dsn: str, system: str, *, has_worker: bool) -> None:
        database = stack.enter_context(fresh_database(dsn))
        self._database = stack.enter_context(psycopg.connect(database, autocommit=True))
        self._database.execute(SCHEMA.encode())
        self._database.execute(DJANGO_COLUMNS)
        self._workers = workers = Workers(stack, database, CELERY, database)
        self._system, self._succeeded = system, 0
        self._ask = workers.start_celery(
            is_on_redis=system != SEAPOST, is_on_seapost=system != REDIS, has_worker=has_worker
        )
        self._meter = meters.CpuMeter(dsn, workers.process_ids)

    def drain(self, events: int) -> Sample:
        """One backlog. Raises SystemFailed when the worker fails, is too slow, reconnects or leaves wrong results."""
        self._reset()
        self._ask(f"hold {events}")
        self._meter.start()
        self._ask("release")
        return self._finish(events)

    def cpu(self, events: int) -> Sample:
        """Calls while the workers run. The value is the CPU time of all processes, in microseconds per task."""
        self._reset()
        self._meter.start()
        self._ask(f"delay {events}")
        sample = self._finish(events)
        if sample.server_us is None or sample.client_us is None:
            raise NotRun("needs Linux, and a server on this machine")
        return replace(sample, value=sample.server_us + sample.client_us)

    def delay(self, events: int) -> Sample:
        """Calls outside any transaction, with no worker running. Raises SystemFailed unless each stored one task."""
        before = self._queued()
        self._meter.start()
        sample = self._meter.sample(events, float(self._ask(f"delay {events}")))
        if (stored := self._queued() - before) != events:
            raise SystemFailed(f"{stored} tasks were stored, not {events}")
        return sample

    def _reset(self) -> None:
        self._database.execute(RESET.encode())
        self._workers.progress.reset()

    def _finish(self, events: int) -> Sample:
        workers, progress = self._workers, self._workers.progress
        workers.wait_for_start(lambda: progress.started_at)
        if not workers.wait(lambda: progress.returns >= events and self._is_empty(), DRAIN_SECONDS_MAX):
            raise workers.failure(f"did not finish {events:,} tasks within {DRAIN_SECONDS_MAX:g} s")
        sample = self._meter.sample(events, time.monotonic() - progress.started_at)
        verify(self._database, CELERY, events)
        self._succeeded += events
        if self._system != REDIS:
            succeeded = meters.scalar(self._database, SUCCEEDED[SEAPOST])
            if succeeded != self._succeeded:
                raise SystemFailed(f"{succeeded} tasks are recorded as done, not {self._succeeded}")
        if self._system != SEAPOST:
            opened = meters.scalar(self._database, SESSIONS) - 1
            if opened > SESSIONS_MAX[self._system]:
                raise SystemFailed(f"{opened} database connections were opened for {self._succeeded} tasks")
            if (received := int(self._ask("received"))) != self._succeeded:
                raise SystemFailed(f"Celery's worker received {received} tasks, not {self._succeeded}")
        return sample

    def _is_empty(self) -> bool:
        return not self._queued() and (self._system != RELAY or not int(self._ask("queued")))

    def _queued(self) -> float:
        """Counts where `delay` stores its tasks."""
        if self._system == REDIS:
            return int(self._ask("queued"))
        return meters.scalar(self._database, QUEUED[SEAPOST])
