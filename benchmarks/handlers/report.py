"""The goals of the handler workloads, and their page."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from benchmarks.formatting import quantity, spread, table
from benchmarks.goals import Goal, compared
from benchmarks.handlers.measure import PGQUEUER, SEAPOST, Comparison
from benchmarks.results import Results

CONNECTIONS: Final = 16
"""The inbox's default pool size; stated here so that a smaller default cannot lower the goal."""
POOL_SHARE_MIN: Final = 0.75
MEMORY_MIB_MAX: Final = 300

OPENING: Final = (
    "Each backlog is drained by one `seapost dispatch` process at default settings, and by one "
    "PgQueuer process running the same handler on the same server. Ranges are in parentheses. See "
    "[Benchmark method](method.md) and the [versions](comparison.md#versions-and-settings)."
)
LEGEND: Final = (
    "A Seapost handler that waits inside its transaction holds a connection, so its rate cannot exceed the pool limit: "
    f"{CONNECTIONS} connections ÷ wait. PgQueuer holds no connection while it waits and writes no receipt. It runs on "
    "uvloop with asyncpg's default pool and batches of 100 (500 for the no-op). By default it does not retry a failed "
    "job; Seapost does. Memory is the dispatcher's peak resident set. Runs per event counts Seapost's handler calls "
    "that returned, including those that were rolled back. PgQueuer always runs its handler in the worker, one job per "
    "call, in the queue's database; rows that differ only for Seapost share its measurement."
)
HEADS: Final = (
    "workload",
    "handler",
    "transport",
    "consumer database",
    "events",
    SEAPOST,
    PGQUEUER,
    "runs per event",
    "target",
    "measured",
    "result",
)


def goal(comparison: Comparison) -> Goal:
    """The workload's goal; it is missed, whatever the figure, unless Seapost finished every backlog."""
    workload, drains = comparison.workload, comparison.drains.get(SEAPOST, [])
    failed = comparison.failures.get(SEAPOST, "").startswith("failed") or any(one.done < one.expected for one in drains)
    if workload.is_memory:
        peak = max((one.peak_mib for one in drains if one.peak_mib is not None), default=None)
        return Goal(workload.name, MEMORY_MIB_MAX, peak, "MiB", at_least=False, failed=failed)
    if workload.wait_seconds and not (workload.is_external or workload.is_prepared):
        limit, reference, unit = POOL_SHARE_MIN, [CONNECTIONS / workload.wait_seconds] * len(drains), "× pool limit"
    else:
        limit, reference, unit = workload.ratio_min, comparison.rates(PGQUEUER), f"× {PGQUEUER}"
    return replace(compared(workload.name, limit, comparison.rates(SEAPOST), reference), unit=unit, failed=failed)


def results_table(comparisons: Sequence[Comparison]) -> str:
    """One row for each workload."""
    return table(HEADS, map(_row, comparisons))


def page(results: Results) -> str:
    """The page in Markdown."""
    return f"# Handler benchmarks\n\n{results.provenance} {OPENING}\n\n{results_table(results.handlers)}\n\n{LEGEND}\n"


def _row(comparison: Comparison) -> tuple[str, ...]:
    workload, drains = comparison.workload, comparison.drains.get(SEAPOST, [])
    done = sum(one.done for one in drains)
    return (
        f"`{workload.name}`",
        workload.description,
        workload.transport,
        workload.database,
        quantity(workload.events),
        _cell(comparison, SEAPOST),
        _cell(comparison, PGQUEUER),
        quantity(sum(one.returns for one in drains) / done if done else None),
        *goal(comparison).cells,
    )


def _cell(comparison: Comparison, system: str) -> str:
    text = comparison.failures.get(system) or spread(comparison.rates(system), "/s")
    for one in comparison.drains.get(system, []):
        if one.done < one.expected:
            return f"{text} ({one.done:,} of {one.expected:,} in {one.seconds:.0f} s)"
    return text
