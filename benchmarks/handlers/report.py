"""The goals of the handler workloads, and their page."""

from __future__ import annotations

import json
import statistics
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Final

from benchmarks.formatting import quantity, table
from benchmarks.goals import Goal
from benchmarks.handlers.measure import PGQUEUER, SEAPOST, Comparison
from benchmarks.handlers.workloads import WORKLOADS

CONNECTIONS: Final = 16
"""The inbox's default pool size; stated here so that a smaller default cannot lower the goal."""
POOL_SHARE_MIN: Final = 0.75
MEMORY_MIB_MAX: Final = 300

OPENING: Final = (
    "`make bench-handlers` drains each backlog with one `seapost dispatch` process at default settings, then with one "
    "PgQueuer process running the same handler on the same server. See [Benchmark method](method.md)."
)
LEGEND: Final = (
    "A Seapost handler that waits inside its transaction holds a connection, so its rate cannot exceed the pool limit: "
    f"{CONNECTIONS} connections ÷ wait. PgQueuer holds no connection while it waits and writes no receipt. It runs on "
    "uvloop with asyncpg's default pool and batches of 100 (500 for the no-op). By default it does not retry a failed "
    "job; Seapost does. Memory is the dispatcher's peak resident set. Runs per event counts Seapost's handler calls "
    "that returned, including those that were rolled back."
)
HEADS: Final = ("workload", "handler", "events", SEAPOST, PGQUEUER, "runs per event", "target", "measured", "result")


def goal(comparison: Comparison) -> Goal:
    """The workload's goal; it is missed, whatever the figure, unless Seapost finished every backlog."""
    workload, drains = comparison.workload, comparison.drains.get(SEAPOST, [])
    failed = SEAPOST in comparison.failures or any(one.done < one.expected for one in drains)
    if workload.is_memory:
        peak = max((one.peak_mib for one in drains if one.peak_mib is not None), default=None)
        return Goal(workload.name, MEMORY_MIB_MAX, peak, "MiB", at_least=False, failed=failed)
    if workload.wait_seconds and not workload.is_external:
        limit, reference, unit = POOL_SHARE_MIN, CONNECTIONS / workload.wait_seconds, "× pool limit"
    else:
        limit, reference, unit = workload.ratio_min, _rate(comparison, PGQUEUER), f"× {PGQUEUER}"
    rate = _rate(comparison, SEAPOST)
    ratio = rate / reference if rate is not None and reference else None
    return Goal(workload.name, limit, ratio, unit, at_least=True, failed=failed)


def results_table(comparisons: Sequence[Comparison]) -> str:
    """One row for each workload."""
    return table(HEADS, map(_row, comparisons))


def write(comparisons: Sequence[Comparison], environment: Mapping[str, str], folder: Path) -> None:
    """Write handlers.md, and handlers.json with every repetition."""
    series = [drains for one in comparisons for drains in one.drains.values()]
    versions = {f"{PGQUEUER}: {name}": value for drains in series for name, value in drains[0].versions.items()}
    repetitions = max(map(len, series), default=0)
    parts = [
        "# Handler benchmarks",
        f"{OPENING} Rates are " + (f"medians of {repetitions} runs." if repetitions > 1 else "from a single run."),
        results_table(comparisons),
        LEGEND,
        "## Machine and server",
        table(("property", "value"), {**environment, **versions}.items()),
    ]
    is_full = {one.workload for one in comparisons} == set(WORKLOADS.values())
    document = {
        "settings": {"name": "full" if is_full else "partial"},
        "environment": environment,
        "workloads": [asdict(one) for one in comparisons],
    }
    folder.mkdir(parents=True, exist_ok=True)
    _ = (folder / "handlers.md").write_text("\n\n".join(parts) + "\n", encoding="utf-8")
    _ = (folder / "handlers.json").write_text(json.dumps(document, indent=1) + "\n", encoding="utf-8")


def _row(comparison: Comparison) -> tuple[str, ...]:
    workload, drains = comparison.workload, comparison.drains.get(SEAPOST, [])
    done = sum(one.done for one in drains)
    return (
        f"`{workload.name}`",
        workload.description,
        quantity(workload.events),
        _cell(comparison, SEAPOST),
        _cell(comparison, PGQUEUER),
        quantity(sum(one.returns for one in drains) / done if done else None),
        *goal(comparison).cells,
    )


def _cell(comparison: Comparison, system: str) -> str:
    text = comparison.failures.get(system) or quantity(_rate(comparison, system), "/s")
    for one in comparison.drains.get(system, []):
        if one.done < one.expected:
            return f"{text} ({one.done:,} of {one.expected:,} in {one.seconds:.0f} s)"
    return text


def _rate(comparison: Comparison, system: str) -> float | None:
    drains = comparison.drains.get(system)
    return statistics.median(one.done / one.seconds for one in drains) if drains else None
