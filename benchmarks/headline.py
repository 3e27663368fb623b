"""The main results against other queues, as one table for the README."""

from __future__ import annotations

from typing import Final

from benchmarks.entrants import APPEND_ONE, LATENCY, PROCRASTINATE, SEAPOST
from benchmarks.formatting import UNCONVERGED, paired, rough, table
from benchmarks.handlers.against_celery import DELAY, DRAIN
from benchmarks.results import Results

ROWS: Final = (
    ("Drain rate, handler inserts a row", "insert", "insert"),
    ("Drain rate, handler waits 200 ms in its transaction", "effect-200ms", "wait-200ms"),
    ("Drain rate of Django's tasks, against django-tasks-db", "django-task", "django-task"),
    ("Append rate, 1 per transaction", APPEND_ONE, SEAPOST.name),
    ("Latency from append to handler, p50 (lower is better)", LATENCY, SEAPOST.name),
)
"""The text, the workload and the contestant."""
BURST: Final = "Rate in a burst of one-second jobs on four workers; one run, against Procrastinate"
CELERY_ROWS: Final = {
    DRAIN: "Drain rate of Celery's tasks, against its prefork worker on Redis",
    DELAY: "Rate of Celery's `delay`, against Redis",
}


def celery_rows(results: Results, note: str = "") -> list[tuple[str, str]]:
    """The last rows of the table."""
    return [(text + note, paired(results.rounds(name).ratio(SEAPOST.name))) for name, text in CELERY_ROWS.items()]


def summary(results: Results) -> str:
    """Ratios only; the results page has the rest. No row is omitted, so that noise cannot hide a loss."""
    rows = [(text, paired(results.rounds(workload).ratio(name))) for text, workload, name in ROWS]
    rates = {name: sum(one.shares) / one.four_seconds for name, one in results.bursts.items()}
    ours, theirs = rates.get(SEAPOST.name), rates.get(PROCRASTINATE.name)
    rows.append((BURST, rough(ours and theirs and ours / theirs, "×")))
    rows += celery_rows(results)
    note = f"; {UNCONVERGED} replaces one that did not converge" if any(UNCONVERGED in row for row in rows) else ""
    other = "Unless the row says otherwise, the other queue is PgQueuer, and ratios are medians of paired rounds"
    return f"{results.provenance} {other}{note}.\n\n{table(('Workload', 'Seapost ÷ other queue'), rows)}"
