"""The goals of speed, each as a row: what was asked, what was measured, and whether it was met."""

from __future__ import annotations

import statistics
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final

from benchmarks.entrants import (
    APPEND_MANY,
    APPEND_ONE,
    ASYNCPG,
    DRAIN,
    FASTSTREAM,
    LATENCY,
    PGQUEUER,
    RAW,
    SEAPOST,
    TWICE,
    Entrant,
)
from benchmarks.events import ENVELOPE_BYTES
from benchmarks.formatting import extremes, quantity
from benchmarks.results import Results
from orbit.bench.tables import OrbitFigures
from seapost.harness.percentiles import percentile

KILOBYTE: Final = 1_000
PRODUCER_GOALS: Final = tuple(
    (f"{text}, {driver}", entrant, workload, limit)
    for text, workload, limit in (
        ("Append, 1 per transaction", APPEND_ONE, 0.9),
        ("Append, 100 per transaction", APPEND_MANY, 0.7),
        ("Append to handler, p50", LATENCY, 1.0),
    )
    for driver, entrant in (("asyncpg", ASYNCPG), ("psycopg", SEAPOST))
)


@dataclass(frozen=True, slots=True)
class Goal:
    """One row.

    Attributes:
        limit: the figure to reach.
        measured: None: it could not be measured here.
        unit: printed after both figures.
        at_least: whether more is better; otherwise the limit is a ceiling.
        failed: the work was not completed, so the goal is missed whatever was measured.
        samples: the figure of each repetition.
    """

    text: str
    limit: float
    measured: float | None
    unit: str
    at_least: bool
    failed: bool = False
    samples: Sequence[float] = ()

    @property
    def met(self) -> bool | None:
        """Whether the goal was reached; None when nobody knows."""
        if self.failed:
            return False
        if self.measured is None:
            return None
        return self.measured >= self.limit if self.at_least else self.measured <= self.limit

    @property
    def verdict(self) -> str:
        """In words: met or missed, and by how much of the goal."""
        if self.failed:
            return "**missed**, did not finish"
        if self.measured is None:
            return "not measured"
        distance = abs(self.measured / self.limit - 1)
        return f"{'met' if self.met else '**missed**'}, by {distance:.0%}"

    @property
    def cells(self) -> tuple[str, str, str]:
        """Target, measurement and verdict, for a table."""
        target = f"{'≥' if self.at_least else '≤'} {quantity(self.limit, self.unit)}"
        return target, quantity(self.measured, self.unit) + extremes(self.samples), self.verdict


def _at_least(text: str, limit: float, measured: float | None, unit: str = "×") -> Goal:
    return Goal(text, limit, measured, unit, at_least=True)


def _at_most(text: str, limit: float, measured: float | None, unit: str = "×") -> Goal:
    return Goal(text, limit, measured, unit, at_least=False)


def compared(text: str, limit: float, ours: Sequence[float], theirs: Sequence[float]) -> Goal:
    """A lower limit on the ratio of two medians."""
    measured = _ratio(statistics.median(ours), statistics.median(theirs)) if ours and theirs else None
    samples = [one / other for one, other in zip(ours, theirs, strict=False) if other]
    return Goal(text, limit, measured, "×", at_least=True, samples=samples)


def against_pgqueuer(results: Results) -> list[Goal]:
    """The rows of `PRODUCER_GOALS`."""
    return [
        replace(
            compared(text, limit, results.figures(entrant, workload), results.figures(PGQUEUER, workload)),
            unit="× PgQueuer",
            at_least=workload != LATENCY,
        )
        for text, entrant, workload, limit in PRODUCER_GOALS
    ]


def goals(results: Results) -> list[Goal]:
    """Every goal except those of the handler workloads."""
    return [
        *against_pgqueuer(results),
        *_throughput(results),
        *_waking(results),
        *_decay(results),
        *_counters(results),
        *_orbit(results.orbit),
    ]


def _throughput(results: Results) -> list[Goal]:
    def against(other: Entrant, workload: str, limit: float, ours: Entrant = SEAPOST) -> Goal:
        text = f"{workload}: {ours.name}, against {other.name}"
        return compared(text, limit, results.figures(ours, workload), results.figures(other, workload))

    cost = results.cost
    return [
        against(RAW, DRAIN, 0.6),
        against(FASTSTREAM, DRAIN, 3.0),
        against(RAW, APPEND_ONE, 0.58),
        against(RAW, APPEND_ONE, 0.58, TWICE),
        against(RAW, APPEND_MANY, 0.22),
        against(RAW, APPEND_MANY, 0.18, TWICE),
        _at_most("server CPU of claim and settle, against raw SQL", 2.0, cost and _ratio(cost.claim_settle, cost.raw)),
    ]


def _waking(results: Results) -> list[Goal]:
    latency = next((one.latencies for one in results.systems if one.entrant.name == SEAPOST.name), None)
    producers = results.producers
    return [
        _at_most("append to handler at 50/s, p99", 10.0, percentile(latency, 99) if latency else None, "ms"),
        _at_least(
            "32 producers, against NOTIFY disabled",
            0.85,
            None if producers is None else _ratio(producers.shipped, producers.never),
        ),
    ]


def _decay(results: Results) -> list[Goal]:
    pinned, finished, waiting = results.old_snapshot, results.finished, results.waiting
    churn, rows = results.settings.churn, results.settings.rows
    return [
        _at_least(f"old snapshot, {churn:,} churned: rate kept", 0.9, pinned and pinned.rate),
        _at_most(f"old snapshot, {churn:,} churned: claim p50", 1.3, pinned and pinned.claim),
        _at_most(f"old snapshot, {churn:,} churned: settle p50", 1.3, pinned and pinned.settle),
        _at_most(f"{rows:,} finished: claim p50, against empty", 1.25, finished and finished.claim),
        _at_most(f"{rows:,} pending: claim p50, against empty", 1.6, waiting and waiting.claim),
    ]


def _counters(results: Results) -> list[Goal]:
    counters = results.counters or {}

    def kilobytes(name: str, without: int = 0) -> float | None:
        return None if name not in counters else (counters[name] - without) / KILOBYTE

    return [
        _at_most("WAL, claim and settle", 1.4, kilobytes("claim_settle_wal"), "kB"),
        _at_most("WAL, inbox receipt", 0.65, kilobytes("inbox_wal"), "kB"),
        _at_most("WAL, append beyond its envelope", 0.9, kilobytes("append_wal", ENVELOPE_BYTES), "kB"),
        _at_most("WAL, each further destination", 0.7, kilobytes("append_wal_further"), "kB"),
        _at_most("round trips per delivery, batch 100", 0.03, counters.get("round_trips"), ""),
    ]


def _orbit(figures: OrbitFigures | None) -> list[Goal]:
    found = () if figures is None else figures.deliveries
    latency = figures.latencies[0].took if figures is not None and figures.latencies else None

    def rate(subscriptions: int) -> float | None:
        fresh = [one for one in found if one.settings.subscriptions == subscriptions and not one.settings.hold_snapshot]
        return fresh[0].per_second if fresh else None

    held = [one for one in found if one.settings.hold_snapshot]
    twins = [one for one in found if held and one.settings == replace(held[0].settings, hold_snapshot=False)]
    return [
        _at_least("Orbit: leased and acknowledged, 1 subscription", 5_000, rate(1), "/s"),
        _at_least("Orbit: leased and acknowledged, 4 subscriptions", 10_000, rate(4), "/s"),
        compared(
            "Orbit: old snapshot held, rate kept",
            0.9,
            [one.last_per_second for one in held],
            [one.last_per_second for one in twins],
        ),
        _at_most("Orbit: commit to handler at 100/s, p99", 50.0, None if latency is None else latency.p99, "ms"),
    ]


def _ratio(ours: float | None, theirs: float | None) -> float | None:
    return None if ours is None or theirs is None or theirs == 0 else ours / theirs
