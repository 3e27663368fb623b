"""The report of a run, as a page: goals, systems beside each other, where we lose, and everything that was chosen."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from benchmarks.contest import LESS_IS_BETTER, WORKER_CPU, Measured
from benchmarks.entrants import APPENDS, ASYNCPG, DRAIN, DRAIN_TWO, LATENCY, SEAPOST
from benchmarks.formatting import quantity, spread, table
from benchmarks.goals import Goal, goals
from benchmarks.orbit.chapter import chapter
from benchmarks.results import Results, median
from seapost.harness.percentiles import percentile

CHART = "bench.svg"
LEGEND = (
    "Ranges are in parentheses. Handlers are empty and run in the worker; Seapost's consumer shares the outbox "
    "database. Appends run from building the object to COMMIT, and latency from building the object to the handler."
)
COLUMNS = (*APPENDS, DRAIN, DRAIN_TWO, WORKER_CPU, LATENCY)
HEADS = {LATENCY: "latency, p50", WORKER_CPU: "worker CPU per delivery"}
UNITS = {LATENCY: "ms", WORKER_CPU: "µs"}


def page(results: Results) -> str:
    """The report in Markdown."""
    parts = [
        "# Comparison with other systems",
        _opening(results),
        f"![Appends, drains and latency of every system]({CHART})",
        "## Goals",
        _goals(goals(results)),
        "## Throughput and latency",
        LEGEND,
        systems_table(results.systems),
        "## Where other systems are faster",
        _losses(results),
        "## Large tables and old snapshots",
        _decay(results),
        "## Concurrent producers",
        _producers(results),
        "## Counters",
        _counters(results),
        "## Orbit",
        "Not measured." if results.orbit is None else chapter(results.orbit),
        "## Versions and settings",
        _entrants(results.systems),
        "## Machine and server",
        table(("property", "value"), [*results.machine.items(), *results.server.items()]),
        _failures(results),
    ]
    return "\n\n".join(part for part in parts if part) + "\n"


def _opening(results: Results) -> str:
    return (
        f"{results.provenance} All systems take turns on one server, and all Python systems use the same interpreter. "
        "Absolute rates can vary twofold between runs, so compare within one table. Seapost's figures include inbox "
        "receipts and per-destination delivery records, which the other systems do not keep. "
        "[Handler benchmarks](handlers.md) has the figures for handlers that write, wait and fail, and "
        "[Benchmark method](method.md) describes the workloads."
    )


def _goals(rows: Sequence[Goal]) -> str:
    return table(("goal", "target", "measured", "result"), [(one.text, *one.cells) for one in rows])


def systems_table(systems: Sequence[Measured]) -> str:
    """One row for each system; one that did not run has the reason."""
    rows: list[tuple[str, ...]] = []
    for one in systems:
        cells = [spread(one.figures.get(name, []), UNITS.get(name, "/s")) for name in COLUMNS]
        if one.absent is not None and not one.figures:
            cells[0] = one.absent.splitlines()[0]
        rows.append(
            (one.entrant.name, *cells, quantity(percentile(one.latencies, 99) if one.latencies else None, "ms"))
        )
    return table(("system", *(HEADS.get(name, name) for name in COLUMNS), "latency, p99"), rows)


def losses(results: Results) -> list[tuple[str, str, float, str, float]]:
    """Where a rival beats our best form: workload, rival, its figure, our form, our figure."""
    found: list[tuple[str, str, float, str, float]] = []
    for workload in COLUMNS:
        slower = workload in LESS_IS_BETTER
        ours = [
            (value, one.entrant.name)
            for one in results.systems
            if one.entrant.name in {SEAPOST.name, ASYNCPG.name}
            if (value := median(one, workload)) is not None
        ]
        if not ours:
            continue
        best, form = min(ours) if slower else max(ours)
        for one in results.systems:
            value = median(one, workload) if one.entrant.is_rival else None
            if value is not None and (value < best if slower else value > best):
                found.append((workload, one.entrant.name, value, form, best))
    return found


def _losses(results: Results) -> str:
    rows = [
        (
            workload,
            rival,
            quantity(theirs, UNITS.get(workload, "/s")),
            f"{quantity(ours, UNITS.get(workload, '/s'))} ({form})",
            f"{max(theirs, ours) / min(theirs, ours):.2f} ×",
        )
        for workload, rival, theirs, form, ours in losses(results)
    ]
    if not rows:
        return "No other system beat Seapost in any workload of this run."
    return "Every median that is better than Seapost's with either producer driver.\n\n" + table(
        ("workload", "system", "its result", "Seapost", "ratio"), rows
    )


def _decay(results: Results) -> str:
    cases = {
        f"{results.settings.rows:,} finished events": results.finished,
        f"{results.settings.rows:,} pending events": results.waiting,
        f"snapshot held for {results.settings.churn:,} deliveries": results.old_snapshot,
    }
    rows = [(name, spread(one.rates, "/s"), spread(one.control_rates, "/s")) for name, one in cases.items() if one]
    return table(("one session, batch 100, shared database", "deliveries", "control"), rows)


def _producers(results: Results) -> str:
    found = results.producers
    if found is None:
        return "Not measured."
    rows = [
        ("NOTIFY disabled", f"{found.never:,.0f}", "1.00"),
        ("default, dispatcher busy", f"{found.shipped:,.0f}", f"{found.shipped / found.never:.2f}"),
        ("default, dispatcher always idle", f"{found.asleep:,.0f}", f"{found.asleep / found.never:.2f}"),
    ]
    return table(("32 clients, 1 event per transaction", "events/s", "ratio"), rows)


def _counters(results: Results) -> str:
    from benchmarks.counters import COUNTERS  # noqa: PLC0415 - the report of a run that has none needs no server

    if results.counters is None:
        return "Not measured."
    return table(("counter", "value"), [(one.unit, quantity(results.counters[one.name])) for one in COUNTERS])


def _entrants(systems: Iterable[Measured]) -> str:
    return table(
        ("system", "versions", "settings"),
        [
            (
                one.entrant.name,
                ", ".join(f"{name} {version}" for name, version in one.versions.items()),
                one.settings if one.absent is None else one.absent.splitlines()[0],
            )
            for one in systems
        ],
    )


def _failures(results: Results) -> str:
    if not results.problems():
        return ""
    return "## Not measured\n\n" + table(("workload", "reason"), results.problems())
