"""The page of `python -m benchmarks.orbit`."""

from collections.abc import Sequence

from benchmarks.formatting import table
from orbit.bench import tables
from orbit.bench.result_stream import StreamFigures, StreamSettings
from orbit.bench.tables import OrbitFigures

BATCH_SPEEDUP_MIN = 3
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
    "acknowledgement. The rate kept under an old snapshot compares the last tenth with and without the snapshot."
)


def chapter(figures: OrbitFigures) -> str:
    """The tables, in Markdown."""
    streams = [
        STREAM_TEXT,
        table(tables.STREAM_HEADS, tables.stream_rows(figures.streams)),
        batch_goal(figures.streams),
    ]
    return "\n\n".join(
        [
            *streams,
            DELIVERY_TEXT,
            table(tables.DELIVERY_HEADS, tables.delivery_rows(figures.deliveries)),
            table(tables.LATENCY_HEADS, tables.latency_rows(figures.latencies)),
        ]
    )


def batch_goal(streams: Sequence[StreamFigures]) -> str:
    """The best batched rate against the best single rate of this run, on one queue with default settings."""
    single = batched = 0.0
    for one in streams:
        settings = one.settings
        if settings.batch > 1:
            batched = max(batched, one.per_second)
        elif settings == StreamSettings(writers=settings.writers, seconds=settings.seconds):
            single = max(single, one.per_second)
    if not single or not batched:
        return "Batches were not compared with single confirmations."
    verdict = "met" if batched >= BATCH_SPEEDUP_MIN * single else "**missed**"
    return f"Batches reach {batched / single:.1f} × the best single rate. Goal: {BATCH_SPEEDUP_MIN} ×, {verdict}."
