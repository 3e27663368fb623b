"""Seapost's relay and django-celery-outbox, from `delay` to Redis: the costs of a call and of a backlog."""

import sys
import time
from contextlib import ExitStack
from dataclasses import replace
from typing import Final

import psycopg

from benchmarks import meters
from benchmarks.entrants import CELERY_OUTBOX, RIVAL_PYTHON
from benchmarks.handlers.measure import DRAIN_SECONDS_MAX, QUEUED, SEAPOST, WARM_UP_SHARE
from benchmarks.handlers.workers import Workers
from benchmarks.handlers.workloads import CELERY
from benchmarks.hosting import SystemFailed
from benchmarks.rounds import Budget, NotRun, Rounds, Sample, Say, Turns, alternate
from benchmarks.server import fresh_database
from benchmarks.settings import Settings

OUTBOX: Final = CELERY_OUTBOX.name
RELAY: Final = "seapost, relay to Redis"
BACKLOG: Final = "Relaying a backlog"
BACKLOG_CPU: Final = "A message of that backlog"
CALLER: Final = "`delay` outside a transaction"
CALLER_IN_TRANSACTION: Final = "`delay` inside a transaction"
BACKLOG_MESSAGES: Final = 2_000
_STORED: Final = {RELAY: QUEUED[SEAPOST], OUTBOX: "select count(*) from celery_outbox"}
_RELAYS: Final = {
    RELAY: (sys.executable, "-m", "django", "seapost_worker"),
    OUTBOX: (RIVAL_PYTHON, "-m", "django", "celery_outbox_relay"),
}


def compare(settings: Settings, dsn: str, budget: Budget, say: Say) -> dict[str, Rounds]:
    """Measure each workload in paired rounds. Every value is in microseconds per message."""

    def measured(name: str) -> Rounds:
        say(name)
        turns = {system: _turns(settings, dsn, name, system) for system in (RELAY, OUTBOX)}
        return alternate(Rounds(OUTBOX), turns, dict.fromkeys(turns, budget), say)

    backlog = measured(BACKLOG)
    cpu = {
        system: [replace(one, value=(one.server_us or 0) + (one.client_us or 0)) for one in samples]
        for system, samples in backlog.samples.items()
    }
    callers = {name: measured(name) for name in (CALLER, CALLER_IN_TRANSACTION)}
    return {BACKLOG: backlog, BACKLOG_CPU: replace(backlog, samples=cpu), **callers}


def _turns(settings: Settings, dsn: str, name: str, system: str) -> Turns:
    if system == OUTBOX and (reason := CELERY_OUTBOX.missing()):
        raise NotRun(reason)
    with ExitStack() as stack:
        project = _Project(stack, dsn, system, has_relay=name == BACKLOG)
        size = BACKLOG_MESSAGES if name == BACKLOG else CELERY.events
        count = settings.scaled(round(size * WARM_UP_SHARE))
        while True:
            yield project.drain(count) if name == BACKLOG else project.call(count, is_atomic=name != CALLER)
            count = settings.scaled(size)


class _Project:
    """A Django project on a new database and a Redis of its own, without Celery's worker."""

    def __init__(self, stack: ExitStack, dsn: str, system: str, *, has_relay: bool) -> None:
        database = stack.enter_context(fresh_database(dsn))
        self._database = stack.enter_context(psycopg.connect(database, autocommit=True))
        self._workers, self._system = Workers(stack, database, CELERY, database), system
        if system == OUTBOX:
            self._ask = self._workers.start_celery_outbox()
        else:
            self._ask = self._workers.start_celery(is_on_redis=True, is_on_seapost=True, has_worker=False)
        *redis, caller = self._workers.process_ids
        self._meter = meters.CpuMeter(dsn, [*redis, self._workers.start(*_RELAYS[system])] if has_relay else [caller])

    def drain(self, messages: int) -> Sample:
        """The time begins when Redis has a message, so that it omits the peer's wait for its next poll."""
        self._ask(f"hold {messages}")
        self._meter.start()
        self._ask("release")
        self._workers.wait_for_start(self._published)
        early, started = self._published(), time.monotonic()
        is_in_time = self._workers.wait(lambda: self._published() >= messages, DRAIN_SECONDS_MAX)
        seconds = time.monotonic() - started
        if not (is_in_time and self._workers.wait(lambda: not self._stored(), DRAIN_SECONDS_MAX)):
            raise self._workers.failure(f"did not relay {messages:,} tasks within {DRAIN_SECONDS_MAX:g} s")
        sample = self._sample(messages)
        if (published := int(self._ask("purge"))) != messages:
            raise SystemFailed(f"Redis has {published} tasks, not {messages}")
        return replace(sample, value=seconds * 1e6 / max(1, messages - early))

    def call(self, messages: int, *, is_atomic: bool) -> Sample:
        """The value is the caller's CPU time. Raises SystemFailed unless each call stored one task."""
        before = self._stored()
        self._meter.start()
        self._ask(f"{'atomic' if is_atomic else 'delay'} {messages}")
        sample = self._sample(messages)
        if (stored := self._stored() - before) != messages:
            raise SystemFailed(f"{stored} tasks were stored, not {messages}")
        return sample

    def _sample(self, messages: int) -> Sample:
        sample = self._meter.sample(messages, 1)
        if sample.server_us is None or sample.client_us is None:
            raise NotRun("needs Linux, and a server on this machine")
        return replace(sample, value=sample.client_us)

    def _published(self) -> int:
        return int(self._ask("queued"))

    def _stored(self) -> int:
        return meters.scalar(self._database, _STORED[self._system])
