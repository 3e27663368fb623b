"""The main speed goals against PgQueuer, as one table for the README."""

from __future__ import annotations

from typing import Final

from benchmarks.entrants import LATENCY, PGQUEUER
from benchmarks.formatting import quantity, table
from benchmarks.goals import PRODUCER_GOALS, Goal, against_pgqueuer
from benchmarks.handlers import measure, report
from benchmarks.results import Results

DRAINS: Final = {
    "insert": "Drain, handler inserts a row",
    "batch": "Drain, batch handler inserts the rows",
    "no-op": "Drain, empty handler",
    "http": "Drain over HTTP, empty handler",
    "nats": "Drain over NATS, empty handler",
}


def summary(results: Results) -> str:
    """Medians only; the reports have the ranges."""
    rows: list[tuple[str, ...]] = []
    for one in results.handlers:
        if text := DRAINS.get(one.workload.name):
            rates = (quantity(one.rate(system), "/s") for system in (measure.SEAPOST, measure.PGQUEUER))
            rows.append((text, one.workload.database, *rates, *_verdict(report.goal(one))))
    for (_, entrant, workload, _), goal in zip(PRODUCER_GOALS, against_pgqueuer(results), strict=True):
        database, unit = ("shared", "ms") if workload == LATENCY else ("–", "/s")
        found = (quantity(results.median(system, workload), unit) for system in (entrant, PGQUEUER))
        rows.append((goal.text, database, *found, *_verdict(goal)))
    heads = ("Workload", "Consumer database", "Seapost", "PgQueuer", "Ratio", "Goal")
    return f"{results.provenance}\n\n{table(heads, rows)}"


def _verdict(goal: Goal) -> tuple[str, str]:
    result = {True: "met", False: "**missed**", None: "not measured"}[goal.met]
    return quantity(goal.measured, "×"), f"{'≥' if goal.at_least else '≤'} {quantity(goal.limit, '×')}, {result}"
