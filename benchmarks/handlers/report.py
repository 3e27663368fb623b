"""The tables of the handler workloads, with and without their goals."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from benchmarks.formatting import quantity, ratio, spread, table
from benchmarks.goals import Goal, compared
from benchmarks.handlers.measure import PGQUEUER, SEAPOST, Comparison

CONNECTIONS: Final = 16
"""The inbox's default pool size; stated here so that a smaller default cannot lower the goal."""
POOL_SHARE_MIN: Final = 0.75
MEMORY_MIB_MAX: Final = 300

OPENING: Final = (
    "One `seapost dispatch` process at default settings drains each backlog, and so does one PgQueuer process with "
    "the same handler. The ratio is Seapost's rate divided by PgQueuer's."
)
LEGEND: Final = (
    "A Seapost handler that waits inside its transaction holds a connection, so its rate cannot exceed "
    f"{CONNECTIONS} connections ÷ wait. PgQueuer holds no connection while it waits. It runs with asyncpg's default "
    "pool and batches of 100 (500 for an empty handler), and by default does not retry a failed job; Seapost does. "
    "It always runs its handler in the worker, one job per call, in the queue's database, so rows that differ only "
    "for Seapost share its measurement. Runs per event counts Seapost's handler calls that returned, including those "
    "that were rolled back."
)
HEADS: Final = ("workload", "handler", "transport", "consumer database", "events", SEAPOST, PGQUEUER, "runs per event")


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
    """One row for each workload, with its goal."""
    return table((*HEADS, "target", "measured", "result"), [(*_row(one), *goal(one).cells) for one in comparisons])


def section(comparisons: Sequence[Comparison]) -> str:
    """The manual's section, without goals. It leaves the empty in-process drain to the table of all systems."""
    rows = [(*_row(one), _outcome(one)) for one in comparisons if one.workload.name != "no-op"]
    return f"{OPENING}\n\n{table((*HEADS, 'ratio, or peak memory'), rows)}\n\n{LEGEND}"


def _outcome(comparison: Comparison) -> str:
    result = goal(comparison)
    if result.failed:
        return "did not finish"
    if comparison.workload.is_memory:
        return quantity(result.measured, result.unit)
    return ratio(comparison.rate(SEAPOST), comparison.rate(PGQUEUER))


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
    )


def _cell(comparison: Comparison, system: str) -> str:
    text = comparison.failures.get(system) or spread(comparison.rates(system), "/s")
    for one in comparison.drains.get(system, []):
        if one.done < one.expected:
            return f"{text} ({one.done:,} of {one.expected:,} in {one.seconds:.0f} s)"
    return text
