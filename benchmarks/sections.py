"""The sections of a run. Each has a new server and measures both sides of its ratios, so it can be repeated alone."""

import asyncio
from collections.abc import Callable, Generator
from contextlib import contextmanager
from typing import Final

from benchmarks import burst, components, contest, counters, decay, in_django, machine
from benchmarks.entrants import ENTRANTS
from benchmarks.handlers import against_celery, against_redis, measure, queue_tasks
from benchmarks.handlers.workloads import COMPARED, MEMORY, STORAGE
from benchmarks.orbit import compared, plan
from benchmarks.results import LARGE_TABLES, ORBIT_SNAPSHOT, SEAPOST_SNAPSHOT, Results
from benchmarks.rounds import Rounds, Say
from benchmarks.server import measured_server
from benchmarks.settings import Settings
from orbit.bench.hosting import bench_database, bench_server

Section = Callable[[Settings, Results, Say], None]


@contextmanager
def _server(settings: Settings, results: Results) -> Generator[str]:
    with measured_server(settings.dsn) as dsn:
        results.server = machine.server(dsn)
        yield dsn


def _systems(settings: Settings, results: Results, say: Say) -> None:
    results.systems = contest.Contest()
    with _server(settings, results) as dsn:
        results.systems = contest.run(settings, dsn, ENTRANTS, say)


def _handlers(settings: Settings, results: Results, say: Say) -> None:
    results.handlers = {}
    with _server(settings, results) as dsn:
        results.handlers = measure.compare(settings, dsn, COMPARED, say)


def _tasks(settings: Settings, results: Results, say: Say) -> None:
    results.tasks = {}
    with _server(settings, results) as dsn:
        results.tasks = queue_tasks.compare(settings, dsn, say)


def _against(name: str, missing: Callable[[], str | None], compare: Callable[[Settings, str, Say], object]) -> Section:
    """A comparison whose programs may be missing. Its result is the attribute `name`."""

    def section(settings: Settings, results: Results, say: Say) -> None:
        setattr(results, name, None)
        if reason := missing():
            results.failures[name] = f"not run: {reason}"
            return
        with _server(settings, results) as dsn:
            setattr(results, name, compare(settings, dsn, say))

    return section


def _burst(settings: Settings, results: Results, _: Say) -> None:
    results.bursts = {}
    with _server(settings, results) as dsn:
        results.bursts, absent = burst.compare(dsn, settings.scaled(burst.JOBS, 4))
    if absent:
        results.failures["burst"] = absent


def _orbit(settings: Settings, results: Results, say: Say) -> None:
    results.orbit, results.orbit_latency = {}, None
    with bench_server(settings.dsn) as dsn:
        results.orbit = {compared.SUBMITS: compared.submits(settings, dsn, say)}
        with bench_database(dsn) as database:
            results.orbit_latency = asyncio.run(plan.latency(database, plan.FULL.seconds * settings.scale))


def _decay(name: str, compare: Callable[[Settings, str, Say], Rounds]) -> Section:
    def section(settings: Settings, results: Results, say: Say) -> None:
        results.decay.pop(name, None)
        with _server(settings, results) as dsn:
            results.decay[name] = compare(settings, dsn, say)

    return section


def _sizes(settings: Settings, results: Results, _: Say) -> None:
    results.sizes = {}
    with _server(settings, results) as dsn:
        results.sizes |= measure.stored_bytes(dsn, STORAGE, settings.scaled(STORAGE.events))
        for workload in MEMORY:
            results.sizes[workload.name] = measure.peak_mib(dsn, workload, settings.scaled(workload.events, 4))
        results.sizes |= queue_tasks.kept(settings, dsn)


def _scaling(settings: Settings, results: Results, say: Say) -> None:
    results.components = {}
    if reason := components.missing():
        results.failures["scaling"] = f"not run: {reason}"
    else:
        results.components = components.measure(settings, say)


def _counters(_settings: Settings, results: Results, _: Say) -> None:
    results.counters = {}
    results.counters = counters.measure()


SECTIONS: Final[dict[str, Section]] = {
    "systems": _systems,
    "orbit": _orbit,
    "handlers": _handlers,
    "tasks": _tasks,
    "redis": _against("redis", against_redis.missing, against_redis.compare),
    "celery": _against("celery", against_celery.missing, against_celery.compare),
    "django": _against("django", in_django.missing, in_django.compare),
    "burst": _burst,
    "snapshot": _decay(SEAPOST_SNAPSHOT, decay.old_snapshot),
    "orbit-snapshot": _decay(ORBIT_SNAPSHOT, compared.old_snapshot),
    "sizes": _sizes,
    "scaling": _scaling,
    "counters": _counters,
    "large": _decay(LARGE_TABLES, decay.large_tables),  # last, because the disk stays busy afterwards
}
