"""The sections of a run. Each has a new server and measures both sides of its ratios, so it can be repeated alone."""

from __future__ import annotations

from collections.abc import Callable, Generator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import Final

from benchmarks import components, contest, cost, counters, decay, machine, producers
from benchmarks.contest import Say
from benchmarks.entrants import ENTRANTS
from benchmarks.handlers.measure import compare
from benchmarks.handlers.workloads import WORKLOADS
from benchmarks.orbit import plan
from benchmarks.results import Results
from benchmarks.server import measured_server
from benchmarks.settings import Settings

Section = Callable[[Settings, Results, Say], None]


@contextmanager
def _server(settings: Settings, results: Results) -> Generator[str]:
    with measured_server(settings.dsn) as dsn:
        results.server = machine.server(dsn)
        yield dsn


def _handlers(section: str, settings: Settings, results: Results, say: Say) -> None:
    results.handlers = [one for one in results.handlers if one.workload.section != section]
    chosen = [one for one in WORKLOADS.values() if one.section == section]
    with _server(settings, results) as dsn:
        results.handlers += compare(dsn, chosen, say, scale=settings.scale, repetitions=settings.repetitions)
    results.handlers.sort(key=lambda one: list(WORKLOADS).index(one.workload.name))


def _systems(settings: Settings, results: Results, say: Say) -> None:
    results.systems = []
    with _server(settings, results) as dsn:
        results.systems = contest.run(settings, dsn, ENTRANTS, say)


def _scaling(settings: Settings, results: Results, say: Say) -> None:
    results.components = {}
    if reason := components.missing():
        results.failures["scaling"] = reason
    else:
        results.components = components.measure(settings, say)


def _large(settings: Settings, results: Results, _: Say) -> None:
    results.finished = results.waiting = None
    with _server(settings, results) as dsn:
        results.finished, results.waiting = decay.big_tables(dsn, settings.rows)


def _snapshot(settings: Settings, results: Results, _: Say) -> None:
    results.old_snapshot = None
    with _server(settings, results) as dsn:
        results.old_snapshot = decay.old_snapshot(dsn, settings.churn)


def _orbit(settings: Settings, results: Results, say: Say) -> None:
    results.orbit = None
    sizes = {"full": plan.SECTION, "quick": plan.QUICK, "smoke": plan.SMOKE}[settings.name]
    results.orbit = plan.measure(replace(sizes, writers=()), settings.dsn, say)


def _costs(settings: Settings, results: Results, _: Say) -> None:
    results.producers = results.cost = results.counters = None
    with _server(settings, results) as dsn:
        results.producers = producers.measure(dsn, settings.seconds, settings.repetitions)
        if settings.dsn is None:  # another server's processes may be on another machine
            results.cost = cost.measure(dsn, settings.jobs_max // 4, settings.repetitions)
    results.counters = counters.measure()


SECTIONS: Final[dict[str, Section]] = {
    "writes": partial(_handlers, "writes"),
    "transports": partial(_handlers, "transports"),
    "systems": _systems,
    "scaling": _scaling,
    "waits": partial(_handlers, "waits"),
    "snapshot": _snapshot,
    "orbit": _orbit,
    "costs": _costs,
    "large": _large,  # last, because the disk stays busy afterwards
}
