"""The main results against other queues, as one table for the README."""

from __future__ import annotations

from typing import Final

from benchmarks.entrants import APPEND_MANY, APPEND_ONE, DRAIN, LATENCY, SEAPOST
from benchmarks.formatting import paired, rough, table
from benchmarks.handlers.workloads import DJANGO, LONE
from benchmarks.results import Results
from benchmarks.rounds import Rounds

ROWS: Final = (
    ("Lone event, CPU of worker and server (lower is better)", LONE.name, LONE.name),
    ("Drain, handler inserts a row", "insert", "insert"),
    ("Drain, the same with `transaction_per_event=True`", "insert", "commit-each"),
    ("Drain, batch handler inserts the rows", "insert", "batch"),
    ("Drain, Django handler calls `update_or_create`; against Procrastinate", DJANGO.name, DJANGO.name),
    ("Drain, empty handler", DRAIN, SEAPOST.name),
    ("Drain, handler waits 200 ms in its transaction", "effect-200ms", "wait-200ms"),
    ("Drain, the same wait in `prepare=`", "effect-200ms", "prepare-200ms"),
    ("Append, 1 per transaction, psycopg", APPEND_ONE, SEAPOST.name),
    ("Append, 100 per transaction, psycopg", APPEND_MANY, SEAPOST.name),
    ("Latency from append to handler, p50 (lower is better)", LATENCY, SEAPOST.name),
)
"""The text, the workload and the contestant."""
UNITS: Final = {LATENCY: "ms", LONE.name: "µs"}


def summary(results: Results) -> str:
    """Medians only; the results page has the rest."""
    rows: list[tuple[str, ...]] = []
    omitted = 0
    for text, workload, name in ROWS:
        rounds, unit = results.rounds(workload), UNITS.get(workload, "/s")
        if (ratio := rounds.ratio(name)) and not ratio.is_converged:
            omitted += 1
            continue
        sides = (name, rounds.reference)
        has_cpu = workload != LONE.name and _cpu_us(rounds, name)
        cpu = " / ".join(rough(_cpu_us(rounds, one), "µs") for one in sides) if has_cpu else "–"
        rows.append((text, *(rough(rounds.median(one), unit) for one in sides), paired(ratio), cpu))
    note = f"; {omitted} of {len(ROWS)} did not converge, and their rows are omitted" if omitted else ""
    heads = ("Workload", "Seapost", "Other queue", "Ratio", "CPU per event, Seapost / other")
    other = "The other queue is PgQueuer, unless the row names one."
    return f"{results.provenance} {other} Ratios are medians of paired rounds{note}.\n\n{table(heads, rows)}"


def _cpu_us(rounds: Rounds, name: str) -> float | None:
    return rounds.median(name, lambda one: one.server_us and one.client_us and one.server_us + one.client_us)
