"""Measures settlement throughput, latency and database cost per run.

The processes are those of the demo, without kills. Every figure comes from stored timestamps or from the server's
counters. Figures are comparable within one invocation, not between machines.
"""

from __future__ import annotations

import os
import subprocess
import sys
import time
from collections.abc import Sequence
from contextlib import ExitStack, closing
from dataclasses import asdict, dataclass, field
from statistics import linear_regression, median
from typing import TYPE_CHECKING, Any, Final

import psycopg
from psycopg import conninfo

from oceanway.bench import store_bench as store
from oceanway.bench.single import Calls
from oceanway.bench.waiting import wait_for
from oceanway.demo import store_platform, supervise
from oceanway.demo.plan import RUNS_PER_ACCOUNT, PlannedRun, plan
from oceanway.demo.supervise import Platform
from oceanway.installation.layout import Database
from seapost.errors import InvalidSetting
from seapost.harness import DemoFailed, Supervisor
from seapost.internal import inherited_environment, percentile
from seapost.runtime.signals import interruptible

if TYPE_CHECKING:
    from rich.console import Console


SEED: Final = 1
WARM_UP_RUNS: Final = 100
SLICE_RUNS: Final = 1_000
STEADY_BATCH: Final = 5
RUNS_MAX: Final = 100_000
SLICES_MIN: Final = 6
"""A trend line through fewer slices is unreliable."""


@dataclass(frozen=True, slots=True)
class BenchSettings:
    """The benchmark's options.

    Attributes:
        runs: settled as fast as possible.
        rate, seconds: runs per second and duration of the phase that measures the time from closure to settlement.
        growth: runs settled in total, in slices of 1,000 whose cost is compared; 0 skips that phase.
    """

    runs: int = 1_000
    rate: int = 20
    seconds: int = 30
    growth: int = 0

    def __post_init__(self) -> None:
        for name in ("runs", "rate", "seconds"):
            if not 1 <= getattr(self, name) <= RUNS_MAX:
                raise InvalidSetting(f"{name}: must be 1 to {RUNS_MAX}, not {getattr(self, name)}")
        if self.growth and self.growth < SLICES_MIN * SLICE_RUNS:
            raise InvalidSetting(f"growth: must be at least {SLICES_MIN * SLICE_RUNS}, not {self.growth}")


@dataclass(slots=True)
class Figures:
    """The results; times in seconds, WAL in bytes.

    Attributes:
        single_attempt_per_second: plain model calls, until no delivery or work item is left.
        admission: p50 and p99 of reserving money for one such call, at the steady rate.
        settled_per_second: end to end, from the first admission to the last settlement, at full speed.
        closure_to_settled: p50 and p99 at the steady rate, for runs whose closure was the last input before the bill.
        transactions, statements, wal: per run, including all the work that it causes.
        slice_seconds, slice_pages: for each slice of the growth phase; pages are buffer accesses per run.
        growth_ratio: time per run at the end divided by that at the start, from a linear fit over all slices, because
            the speed of shared hardware varies between slices.
        growth_ratio_pages: the same for pages, which do not depend on other load on the machine.
    """

    settled_per_second: float = 0.0
    closure_to_settled: tuple[float, float] = (0.0, 0.0)
    transactions: float = 0.0
    statements: float | None = None
    wal: float = 0.0
    slice_seconds: list[float] = field(default_factory=list[float])
    slice_pages: list[float] = field(default_factory=list[float])
    growth_ratio: float | None = None
    growth_ratio_pages: float | None = None
    single_attempt_per_second: float = 0.0
    admission: tuple[float, float] = (0.0, 0.0)

    def document(self) -> dict[str, Any]:
        """The figures as JSON values."""
        return asdict(self)


def run_bench(settings: BenchSettings, console: Console) -> Figures:
    """Measure on a temporary embedded server.

    Raises:
        DemoFailed: the processes do not start, or a driver fails.
    """
    figures = Figures()
    with ExitStack() as stack:
        stack.enter_context(interruptible())
        folder = stack.enter_context(supervise.open_folder())
        processes = Supervisor(folder / supervise.PRIVATE, preload=supervise.PRELOAD)
        stack.enter_context(closing(processes))
        platform = stack.enter_context(supervise.open_platform(folder, None, _server_settings()))
        stack.callback(processes.close)
        supervise.start(platform, processes)
        bench = _Bench(platform, stack)
        with console.status("single-attempt runs"):
            _single(platform, settings, figures)
        with console.status("warming up"):
            bench.play(WARM_UP_RUNS, seconds=0.0)
        with console.status(f"settling {settings.runs:,} runs"):
            _throughput(bench, settings, figures)
        with console.status(f"{settings.rate} runs a second for {settings.seconds} s"):
            _latency(bench, settings, figures)
        if settings.growth:
            _growth(bench, settings, figures, console)
        supervise.stop(processes)
    return figures


def _server_settings() -> dict[str, str]:
    """The demo's settings, with a cache of a quarter of the memory, as the PostgreSQL manual advises."""
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    return {
        **supervise.SERVER_SETTINGS,
        "shared_buffers": f"{memory // 4 // 2**20}MB",
        "max_wal_size": "8GB",
        "shared_preload_libraries": "pg_stat_statements",
    }


class _Bench:
    """An installation on which several of the demo's workloads run in sequence."""

    def __init__(self, platform: Platform, stack: ExitStack) -> None:
        self._platform = platform
        self._played = 0
        self.databases = [str(conninfo.conninfo_to_dict(dsn)["dbname"]) for dsn in platform.dsns.values()]
        self.execution, self.billing = (
            stack.enter_context(psycopg.connect(platform.dsns[one], autocommit=True))
            for one in (Database.EXECUTION, Database.BILLING)
        )
        self.counts_statements = store.count_statements(self.billing)

    def play(self, runs: int, *, seconds: float, batch: int = 40) -> tuple[PlannedRun, ...]:
        """Run the next workload to completion, and return its runs."""
        first = self._played
        self._played += runs + -runs % RUNS_PER_ACCOUNT  # the next workload must start with a new account
        given = {
            "--config": self._platform.config,
            "--ledger": self._platform.folder / f"ledger-{first}.jsonl",
            "--runs": runs,
            "--seed": SEED,
            "--seconds": seconds,
            "--first": first,
            "--batch": batch,
        }
        command = [sys.executable, "-m", "oceanway.demo.drive", *(str(one) for pair in given.items() for one in pair)]
        done = subprocess.run(  # noqa: S603 - our own module
            command, env=inherited_environment(), capture_output=True, text=True, check=False
        )
        if done.returncode != 0:
            raise DemoFailed(f"the load generator exited with code {done.returncode}:\n{done.stderr[-2000:]}")
        return plan(SEED, runs, first).runs

    def took(self, runs: Sequence[PlannedRun]) -> float:
        """Seconds from the first admission to the last settlement of these runs."""
        names = [f"run-{run.name}" for run in runs]
        begun, settled = store.admitted_at(self.billing, names), store.settled_at(self.billing, names)
        if begun is None or len(settled) != len(names):
            raise DemoFailed(f"{len(names) - len(settled)} runs were not settled")
        return (max(settled.values()) - begun).total_seconds()


def _single(platform: Platform, settings: BenchSettings, figures: Figures) -> None:
    with ExitStack() as stack:
        sessions = {one: stack.enter_context(psycopg.connect(platform.dsns[one], autocommit=True)) for one in Database}
        calls = Calls(sessions)
        calls.burst(WARM_UP_RUNS)
        _drain(sessions, WARM_UP_RUNS)
        began = time.monotonic()
        calls.burst(settings.runs)
        _drain(sessions, WARM_UP_RUNS + settings.runs)
        figures.single_attempt_per_second = settings.runs / (time.monotonic() - began)
        took = calls.steady(settings.rate * settings.seconds, settings.rate)
        figures.admission = (median(took), percentile(took, 99))
        _drain(sessions, WARM_UP_RUNS + settings.runs + len(took))


def _drain(sessions: dict[Database, psycopg.Connection[Any]], runs: int) -> None:
    """Wait until this many runs are billed and nothing is in flight."""
    wait_for("bills", lambda: runs - store_platform.finalized(sessions[Database.BILLING]))
    wait_for("the pipeline", lambda: not store_platform.is_quiet(sessions))


def _throughput(bench: _Bench, settings: BenchSettings, figures: Figures) -> None:
    before = store.counters(bench.billing, bench.databases)
    sent = store.statements(bench.billing, bench.databases) if bench.counts_statements else 0
    runs = bench.play(settings.runs, seconds=0.0)
    figures.settled_per_second = settings.runs / bench.took(runs)
    after = store.counters(bench.billing, bench.databases)
    figures.wal = (after.wal - before.wal) / settings.runs
    figures.transactions = (after.transactions - before.transactions) / settings.runs
    if bench.counts_statements:
        figures.statements = (store.statements(bench.billing, bench.databases) - sent) / settings.runs


def _latency(bench: _Bench, settings: BenchSettings, figures: Figures) -> None:
    count = settings.rate * settings.seconds
    runs = bench.play(count, seconds=float(settings.seconds), batch=STEADY_BATCH)
    names = [f"run-{run.name}" for run in runs if not run.closes_early and run.trouble == "none"]
    closed, settled = store.closed_at(bench.execution, names), store.settled_at(bench.billing, names)
    waits = [(settled[name] - closed[name]).total_seconds() for name in names]
    figures.closure_to_settled = (median(waits), percentile(waits, 99))


def _growth(bench: _Bench, settings: BenchSettings, figures: Figures, console: Console) -> None:
    for number in range(settings.growth // SLICE_RUNS):
        before = store.counters(bench.billing, bench.databases).pages
        figures.slice_seconds.append(bench.took(bench.play(SLICE_RUNS, seconds=0.0)))
        figures.slice_pages.append((store.counters(bench.billing, bench.databases).pages - before) / SLICE_RUNS)
        console.print(
            f"{(number + 1) * SLICE_RUNS:,} runs: the last {SLICE_RUNS:,} took {figures.slice_seconds[-1]:.1f} s"
            f" and {figures.slice_pages[-1]:,.0f} pages each"
        )
    figures.growth_ratio = growth_of(figures.slice_seconds)
    figures.growth_ratio_pages = growth_of(figures.slice_pages)


def growth_of(slices: Sequence[float]) -> float:
    """The last value of a linear fit over all slices, divided by its first."""
    positions = range(len(slices))
    slope, first = linear_regression(positions, slices)
    return (first + slope * positions[-1]) / first
