"""The main results against other queues, as one table for the README."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from benchmarks.entrants import TASKS_DB
from benchmarks.formatting import UNCONVERGED, paired, table
from benchmarks.handlers.against_celery import DELAY, DRAIN, REDIS
from benchmarks.handlers.against_outbox import RELAY
from benchmarks.results import Results

Row = tuple[str, str, str]
"""The text, the workload and the contestant."""
PGQUEUER_ROWS: Final = (
    ("Drain rate, handler inserts a row", "insert", "insert"),
    ("Drain rate, handler waits 200 ms in its transaction", "effect-200ms", "wait-200ms"),
)
TASKS_DB_ROWS: Final = (("Drain rate of Django's tasks", "django-task", "django-task"),)
CELERY_ROWS: Final = (
    ("Drain rate, with the relay", DRAIN, RELAY),
    ("Rate of `delay`, with the relay", DELAY, RELAY),
)


def celery_rows(results: Results, note: str = "") -> list[tuple[str, ...]]:
    """The last group of the table."""
    return _group(results, REDIS + note, CELERY_ROWS)


def summary(results: Results) -> str:
    """Five ratios; the results page has the rest. The rows are fixed, so that noise cannot hide a loss."""
    rows = [
        *_group(results, "PgQueuer", PGQUEUER_ROWS),
        *_group(results, TASKS_DB.name, TASKS_DB_ROWS),
        *celery_rows(results),
    ]
    note = f"; {UNCONVERGED} replaces one that did not converge" if any(UNCONVERGED in row for row in rows) else ""
    method = "Ratios are medians of paired rounds"
    return f"{results.provenance} {method}{note}.\n\n{table(('Peer', 'Workload', 'Seapost ÷ peer'), rows)}"


def _group(results: Results, peer: str, rows: Iterable[Row]) -> list[tuple[str, ...]]:
    return [
        ("" if number else peer, text, paired(results.rounds(workload).ratio(name)))
        for number, (text, workload, name) in enumerate(rows)
    ]
