"""Orbit's part of the report's page."""

from __future__ import annotations

from benchmarks.formatting import table
from orbit.bench import tables
from orbit.bench.tables import OrbitFigures

STREAM_TEXT = (
    "Confirmations: one call of the database function and its commit, each writer on a connection of its own; the "
    "attempts were claimed before. Confirmations of one queue are serial at the queue's row, those of one namespace at "
    "its stream row. Lock waits are sampled every 5 ms; the table gives their mean per transaction and "
    "their age when sampled. `fenced`: results commit asynchronously, and their receipts are sent after one shared "
    "WAL flush."
)
DELIVERY_TEXT = (
    "`orbit serve` in a process of its own, one consumer of the SDK per connection in one process, capacity 32, over "
    "real WebSockets; a handler that only counts. Two commits for every 32 deliveries: the lease and the "
    "acknowledgement. `kept` is the rate of the last tenth against the first."
)


def chapter(figures: OrbitFigures) -> str:
    """The tables, in Markdown."""
    return "\n\n".join(
        [
            STREAM_TEXT,
            table(tables.STREAM_HEADS, tables.stream_rows(figures.streams)),
            DELIVERY_TEXT,
            table(tables.DELIVERY_HEADS, tables.delivery_rows(figures.deliveries)),
            table(tables.LATENCY_HEADS, tables.latency_rows(figures.latencies)),
        ]
    )
