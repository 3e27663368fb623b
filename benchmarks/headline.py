"""The main results against other queues, as one table for the README."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from benchmarks.entrants import APPEND_ONE, LATENCY, PROCRASTINATE, SEAPOST, TASKS_DB
from benchmarks.formatting import UNCONVERGED, paired, rough, table
from benchmarks.handlers.against_celery import CPU, DELAY, DRAIN, REDIS
from benchmarks.handlers.against_outbox import BACKLOG, BACKLOG_CPU, CALLER, CALLER_IN_TRANSACTION, OUTBOX, RELAY
from benchmarks.results import Results

Row = tuple[str, str, str]
"""The text, the workload and the contestant."""
PGQUEUER_ROWS: Final = (
    ("Drain rate, handler inserts a row", "insert", "insert"),
    ("Drain rate, handler waits 200 ms in its transaction", "effect-200ms", "wait-200ms"),
    ("Append rate, 1 per transaction", APPEND_ONE, SEAPOST.name),
    ("Latency from append to handler, p50 (lower is better)", LATENCY, SEAPOST.name),
)
TASKS_DB_ROWS: Final = (("Drain rate of Django's tasks", "django-task", "django-task"),)
BURST: Final = "Rate in a burst of one-second jobs on four workers; one run"
CELERY_ROWS: Final = (
    ("Drain rate, without a broker", DRAIN, SEAPOST.name),
    ("Rate of `delay`, without a broker", DELAY, SEAPOST.name),
)
RELAY_ROWS: Final = (
    ("Drain rate, with the relay", DRAIN, RELAY),
    ("Rate of `delay`, with the relay", DELAY, RELAY),
    ("CPU per task of all processes, with the relay (lower is better)", CPU, RELAY),
)
OUTBOX_ROWS: Final = (
    ("Time to relay a backlog (lower is better)", BACKLOG, RELAY),
    ("CPU per message of that backlog (lower is better)", BACKLOG_CPU, RELAY),
    ("The caller's CPU for `delay`, outside a transaction (lower is better)", CALLER, RELAY),
    ("The same inside a transaction (lower is better)", CALLER_IN_TRANSACTION, RELAY),
)


def celery_rows(results: Results, note: str = "") -> list[tuple[str, ...]]:
    """The last groups of the table. The relay and its peer have rows if the run has measured them."""
    has_relay = any(RELAY in rounds.samples for rounds in results.compared.values())
    rows = _group(results, REDIS + note, CELERY_ROWS + RELAY_ROWS if has_relay else CELERY_ROWS)
    return rows + _group(results, OUTBOX + note, OUTBOX_ROWS if BACKLOG in results.compared else ())


def summary(results: Results) -> str:
    """Ratios only; the results page has the rest. No measured row is omitted, so that noise cannot hide a loss."""
    rates = {name: sum(one.shares) / one.four_seconds for name, one in results.bursts.items()}
    ours, theirs = rates.get(SEAPOST.name), rates.get(PROCRASTINATE.name)
    rows = [
        *_group(results, "PgQueuer", PGQUEUER_ROWS),
        *_group(results, TASKS_DB.name, TASKS_DB_ROWS),
        ("Procrastinate", BURST, rough(ours and theirs and ours / theirs, "×")),
        *celery_rows(results),
    ]
    note = f"; {UNCONVERGED} replaces one that did not converge" if any(UNCONVERGED in row for row in rows) else ""
    method = "Unless the row says otherwise, ratios are medians of paired rounds"
    return f"{results.provenance} {method}{note}.\n\n{table(('Peer', 'Workload', 'Seapost ÷ peer'), rows)}"


def _group(results: Results, peer: str, rows: Iterable[Row]) -> list[tuple[str, ...]]:
    return [
        ("" if number else peer, text, paired(results.rounds(workload).ratio(name)))
        for number, (text, workload, name) in enumerate(rows)
    ]
