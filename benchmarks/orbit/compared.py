"""Orbit in paired rounds: against its last release, against two Python queues, and under an old snapshot."""

from __future__ import annotations

import shutil
import subprocess
import tempfile
import time
from collections.abc import Generator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Final

from benchmarks.decay import CONTROL, HELD
from benchmarks.entrants import RIVALS, ROOT, Entrant, Kind
from benchmarks.hosting import Hosted, SystemFailed
from benchmarks.meters import CpuMeter
from benchmarks.rounds import NotRun, Rounds, Say, Turns, alternate
from benchmarks.server import fresh_database
from benchmarks.settings import Settings
from orbit.model.limits import BATCH_ITEMS_MAX

COMMIT: Final = "1169abb"
CURRENT: Final = "orbit"
RELEASE: Final = f"orbit at {COMMIT}"
DELIVERIES: Final = "Deliveries on one subscription"
SUBMITS: Final = {f"Submit to result, concurrency {number}": number for number in (16, 64)}
QUEUES: Final = ("pgqueuer", "procrastinate")

SLICE: Final = 1_500
SLICES_PER_JOURNAL: Final = 7
HELD_ROUNDS: Final = 10
TASKS: Final = 640
QUEUE_JOBS: Final = {"pgqueuer": 5_000, "procrastinate": 400}
WINDOW: Final = 64
"""Events left over in a journal, so that the last turn ends with as many in flight as it began with."""


def deliveries(settings: Settings, dsn: str, say: Say) -> dict[str, Rounds]:
    """One consumer on one subscription."""
    say(DELIVERIES)
    turns = {name: _deliveries(settings, dsn, name) for name in (CURRENT, RELEASE)}
    return {DELIVERIES: alternate(Rounds(RELEASE), turns, {CURRENT: settings.goal}, say)}


def submits(settings: Settings, dsn: str, say: Say) -> dict[str, Rounds]:
    """One producer beside one worker; the other queues join the higher concurrency."""
    found: dict[str, Rounds] = {}
    budgets = {CURRENT: settings.goal} | dict.fromkeys(QUEUES, settings.survey)
    for workload, concurrency in SUBMITS.items():
        say(workload)
        turns = {name: _submits(settings, dsn, name, concurrency) for name in (CURRENT, RELEASE)}
        if concurrency == max(SUBMITS.values()):
            turns |= {one.name: _queue(settings, dsn, one) for one in RIVALS if one.name in QUEUES}
        found[workload] = alternate(Rounds(RELEASE), turns, budgets, say)
    return found


def old_snapshot(settings: Settings, dsn: str, say: Say) -> Rounds:
    """The last slices of one subscription's `settings.churn / 2` deliveries behind a snapshot."""
    rounds = min(HELD_ROUNDS, settings.goal.rounds_max)
    turns = {HELD: _held(settings, dsn, rounds), CONTROL: _deliveries(settings, dsn, CURRENT)}
    budget = replace(settings.goal, rounds_min=rounds, rounds_max=rounds)
    return alternate(Rounds(CONTROL, is_pooled=True), turns, {HELD: budget}, say)


def released_source(root: Path = ROOT) -> Path:
    """The release's packages, exported once. Raises NotRun without git or its history."""
    target = root / "build" / f"release-{COMMIT}"
    if not target.is_dir():
        try:
            tree = subprocess.run(["git", "archive", COMMIT, "src"], cwd=root, capture_output=True, check=True).stdout
        except (OSError, subprocess.CalledProcessError):
            raise NotRun(f"needs git and a clone whose history has commit {COMMIT}") from None
        target.parent.mkdir(exist_ok=True)
        with tempfile.TemporaryDirectory(dir=target.parent) as draft:
            _ = subprocess.run(["tar", "-x", "-C", draft], input=tree, check=True)
            _ = shutil.move(Path(draft, "src"), target)
    return target


@contextmanager
def _hosted(dsn: str, name: str, commit: str) -> Generator[tuple[Hosted, CpuMeter]]:
    source = released_source() if name == RELEASE else ROOT / "src"
    entrant = Entrant(name=name, kind=Kind.OWN, target="orbit:Orbit", arguments=(commit,), source=source)
    with fresh_database(dsn) as database, Hosted(entrant) as host:
        if Path(imported := host.call("setup", dsn=database, install=True)["settings"]) != source.resolve():
            raise SystemFailed(f"Orbit was imported from {imported}, not from {source}")
        yield host, CpuMeter(dsn, [host.process_id])


def _slices(host: Hosted, meter: CpuMeter, size: int, count: int) -> Turns:
    for _ in range(count):
        meter.start()
        yield meter.sample(size, host.call("deliver", count=size))


def _deliveries(settings: Settings, dsn: str, name: str) -> Turns:
    size = settings.scaled(SLICE, WINDOW)
    with _hosted(dsn, name, "fenced") as (host, meter):
        host.call("produce", count=size * SLICES_PER_JOURNAL + WINDOW)
        while True:
            host.call("subscribe")
            yield from _slices(host, meter, size, SLICES_PER_JOURNAL)


def _held(settings: Settings, dsn: str, rounds: int) -> Turns:
    size = settings.scaled(SLICE, WINDOW)
    slices = max(rounds + 1, -(-settings.churn // 2 // size))
    with _hosted(dsn, CURRENT, "fenced") as (host, meter):
        host.call("produce", count=size * slices + WINDOW)
        host.call("hold_snapshot")
        host.call("subscribe")
        for _ in range(slices - rounds - 1):
            host.call("deliver", count=size)
        yield from _slices(host, meter, size, rounds + 1)


def _submits(settings: Settings, dsn: str, name: str, concurrency: int) -> Turns:
    tasks = BATCH_ITEMS_MAX
    with _hosted(dsn, name, "plain") as (host, meter):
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
