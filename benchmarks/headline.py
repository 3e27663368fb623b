"""The main results against PgQueuer, as one table for the README."""

from __future__ import annotations

from typing import Final

from benchmarks.entrants import APPEND_ONE, LATENCY, PGQUEUER, SEAPOST
from benchmarks.formatting import quantity, ratio, table
from benchmarks.handlers import measure
from benchmarks.results import Results

DRAINS: Final = {
    "insert": "Drain, handler inserts a row",
    "batch": "Drain, batch handler inserts the rows",
    "http": "Drain over HTTP, empty handler",
    "wait-200ms": "Drain, handler waits 200 ms in its transaction",
    "prepare-200ms": "Drain, the same wait in `prepare=`",
}
PRODUCERS: Final = {
    APPEND_ONE: ("Append, 1 per transaction, psycopg", "/s"),
    LATENCY: ("Latency from append to handler, p50 (lower is better)", "ms"),
}


def summary(results: Results) -> str:
    """Medians only; the reports have the ranges."""
    found = {one.workload.name: one for one in results.handlers}
    rows = [
        _row(text, "/s", found[name].rate(measure.SEAPOST), found[name].rate(measure.PGQUEUER))
        for name, text in DRAINS.items()
        if name in found
    ]
    for workload, (text, unit) in PRODUCERS.items():
        rows.append(_row(text, unit, results.median(SEAPOST, workload), results.median(PGQUEUER, workload)))
    return f"{results.provenance}\n\n{table(('Workload', 'Seapost', 'PgQueuer', 'Ratio'), rows)}"


def _row(text: str, unit: str, ours: float | None, theirs: float | None) -> tuple[str, ...]:
    return text, quantity(ours, unit), quantity(theirs, unit), ratio(ours, theirs)
