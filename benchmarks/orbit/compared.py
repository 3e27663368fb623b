"""Orbit in paired rounds: against two Python queues, and under an old snapshot."""

import time
from collections.abc import Generator
from contextlib import contextmanager
from dataclasses import replace
from typing import Final

from benchmarks.decay import CONTROL, HELD
from benchmarks.entrants import PGQUEUER, RIVALS, Entrant, Kind
from benchmarks.hosting import Hosted
from benchmarks.meters import CpuMeter
from benchmarks.rounds import NotRun, Rounds, Say, Turns, alternate
from benchmarks.server import fresh_database
from benchmarks.settings import Settings
from orbit.model.limits import BATCH_ITEMS_MAX

SUBMITS: Final = "Submit to result"
CONCURRENCIES: Final = (16, 64)
QUEUES: Final = ("pgqueuer", "procrastinate")

SLICE: Final = 1_500
SLICES_PER_JOURNAL: Final = 7
HELD_ROUNDS: Final = 10
TASKS: Final = 640
QUEUE_JOBS: Final = {"pgqueuer": 5_000, "procrastinate": 400}
WINDOW: Final = 64
"""Events left over in a journal, so that the last turn ends with as many in flight as it began with."""


def submits(settings: Settings, dsn: str, say: Say) -> Rounds:
    """One producer beside one worker."""
    turns = {f"orbit, concurrency {number}": _submits(settings, dsn, number) for number in CONCURRENCIES}
    turns |= {one.name: _queue(settings, dsn, one) for one in RIVALS if one.name in QUEUES}
    return alternate(Rounds(PGQUEUER.name), turns, dict.fromkeys(turns, settings.survey), say)


def old_snapshot(settings: Settings, dsn: str, say: Say) -> Rounds:
    """The last slices of one subscription's `settings.churn / 2` deliveries behind a snapshot."""
    rounds = min(HELD_ROUNDS, settings.goal.rounds_max)
    turns = {HELD: _held(settings, dsn, rounds), CONTROL: _deliveries(settings, dsn)}
    budget = replace(settings.goal, rounds_min=rounds, rounds_max=rounds)
    return alternate(Rounds(CONTROL, is_pooled=True), turns, {HELD: budget}, say)


@contextmanager
def _hosted(dsn: str, commit: str) -> Generator[tuple[Hosted, CpuMeter]]:
    entrant = Entrant(name="orbit", kind=Kind.OWN, target="orbit:Orbit", arguments=(commit,))
    with fresh_database(dsn) as database, Hosted(entrant) as host:
        host.call("setup", dsn=database, install=True)
        yield host, CpuMeter(dsn, [host.process_id])


def _slices(host: Hosted, meter: CpuMeter, size: int, count: int) -> Turns:
    for _ in range(count):
        meter.start()
        yield meter.sample(size, host.call("deliver", count=size))


def _deliveries(settings: Settings, dsn: str) -> Turns:
    size = settings.scaled(SLICE, WINDOW)
    with _hosted(dsn, "fenced") as (host, meter):
        host.call("produce", count=size * SLICES_PER_JOURNAL + WINDOW)
        while True:
            host.call("subscribe")
            yield from _slices(host, meter, size, SLICES_PER_JOURNAL)


def _held(settings: Settings, dsn: str, rounds: int) -> Turns:
    size = settings.scaled(SLICE, WINDOW)
    slices = max(rounds + 1, -(-settings.churn // 2 // size))
    with _hosted(dsn, "fenced") as (host, meter):
        host.call("produce", count=size * slices + WINDOW)
        host.call("hold_snapshot")
        host.call("subscribe")
        for _ in range(slices - rounds - 1):
            host.call("deliver", count=size)
        yield from _slices(host, meter, size, rounds + 1)


def _submits(settings: Settings, dsn: str, concurrency: int) -> Turns:
    tasks = BATCH_ITEMS_MAX
    with _hosted(dsn, "plain") as (host, meter):
        while True:
            meter.start()
            yield meter.sample(tasks, host.call("complete", count=tasks, concurrency=concurrency))
            tasks = settings.scaled(TASKS)


def _queue(settings: Settings, dsn: str, entrant: Entrant) -> Turns:
    if reason := entrant.missing():
        raise NotRun(reason)
    jobs = BATCH_ITEMS_MAX
    with fresh_database(dsn) as database, Hosted(entrant) as producer, Hosted(entrant) as worker:
        producer.call("setup", dsn=database, install=True)
        worker.call("setup", dsn=database, install=False)
        meter = CpuMeter(dsn, [producer.process_id, worker.process_id])
        while True:
            meter.start()
            started = time.monotonic()
            producer.call("append", count=BATCH_ITEMS_MAX, batch=BATCH_ITEMS_MAX)  # as Orbit's, it starts with work
            worker.ask("drain", count=jobs)
            producer.call("append", count=jobs - BATCH_ITEMS_MAX, batch=BATCH_ITEMS_MAX)
            yield meter.sample(jobs, worker.answer("drain")["last"] - started)
            jobs = settings.scaled(QUEUE_JOBS[entrant.name], BATCH_ITEMS_MAX)
