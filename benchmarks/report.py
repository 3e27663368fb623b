"""The pages of a run: its results for the manual, and its goals for developers."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from benchmarks.contest import LESS_IS_BETTER, WORKER_CPU, Measured
from benchmarks.entrants import APPENDS, ASYNCPG, DRAIN, DRAIN_TWO, LATENCY, SEAPOST
from benchmarks.formatting import quantity, ratio, spread, table
from benchmarks.goals import goals
from benchmarks.handlers import report as handler_report
from benchmarks.orbit.chapter import chapter
from benchmarks.results import Results, median
from seapost.harness.percentiles import percentile

CHART = "bench.svg"
OPENING = (
    "Ranges are in parentheses. Absolute rates can vary twofold between runs, so compare within one table, and treat "
    "figures with overlapping ranges as equal. Seapost's figures include inbox receipts and per-destination delivery "
    "records, which the other systems do not keep."
)
LEGEND = (
    "Handlers are empty and run in an embedded worker; Seapost's consumer shares the outbox database. A second "
    "destination adds rows to each append, so where its median is higher, the difference is variation between runs."
)
DECAY_LEGEND = (
    "One session claims, receives and acknowledges batches of 100, in slices that alternate with a control database. "
    "Rates are medians of the slices."
)
COLUMNS = (*APPENDS, DRAIN, DRAIN_TWO, WORKER_CPU, LATENCY)
HEADS = {LATENCY: "latency, p50", WORKER_CPU: "worker CPU per delivery"}
UNITS = {LATENCY: "ms", WORKER_CPU: "µs"}


def page(results: Results) -> str:
    """The results in Markdown, without goals."""
    parts = [
        f"{results.provenance} {OPENING}",
        f"![Appends, drains and latency of every system]({CHART})",
        "## Handlers",
        handler_report.section(results.handlers),
        "## Other systems",
        LEGEND,
        systems_table(results.systems),
        _losses(results),
        "## Large tables and old snapshots",
        DECAY_LEGEND,
        _decay(results),
        _snapshot(results),
        "## Concurrent producers",
        _producers(results),
        "## Counters",
        _counters(results),
        _cost(results),
        "## Orbit",
        "Not measured." if results.orbit is None else chapter(results.orbit),
        "## Versions and settings",
        _entrants(results.systems),
        table(("machine and server", "value"), [*results.machine.items(), *results.server.items()]),
        _failures(results),
    ]
    return "\n\n".join(part for part in parts if part)


def goals_page(results: Results) -> str:
    """Every goal with its measurement, in Markdown."""
    others = table(("goal", "target", "measured", "result"), [(one.text, *one.cells) for one in goals(results)])
    return f"# Goals\n\n{results.provenance}\n\n{handler_report.results_table(results.handlers)}\n\n{others}\n"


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
    rivals: dict[str, list[str]] = {}
    for workload, rival, theirs, _, ours in losses(results):
        rivals.setdefault(workload, []).append(f"{rival} {ratio(max(theirs, ours), min(theirs, ours))}")
    if not rivals:
        return "No other system beat Seapost in any workload of this run."
    return "These systems have a better median than Seapost with either producer driver:\n\n" + table(
        ("workload", "system and factor"), [(workload, ", ".join(found)) for workload, found in rivals.items()]
    )


def _decay(results: Results) -> str:
    cases = {
        f"{results.settings.rows:,} finished events": results.finished,
        f"{results.settings.rows:,} pending events": results.waiting,
        f"snapshot held for {results.settings.churn:,} deliveries": results.old_snapshot,
    }
    rows = [
        (name, spread(one.rates, "/s"), spread(one.control_rates, "/s"), ratio(one.claim))
        for name, one in cases.items()
        if one
    ]
    return table(("case", "median rate", "control's median rate", "median claim time, against control"), rows)


def _snapshot(results: Results) -> str:
    found = results.old_snapshot
    if found is None:
        return ""
    return (
        f"With the snapshot held, the overall rate was {ratio(found.rate)} the control's; unlike the median, it "
        f"includes slices that stalled. The median settle time was {ratio(found.settle)} the control's."
    )


def _cost(results: Results) -> str:
    if results.cost is None:
        return ""
    return f"Claim and settle take {ratio(results.cost.claim_settle, results.cost.raw)} the server CPU of raw SQL."


def _producers(results: Results) -> str:
    found = results.producers
    if found is None:
        return "Not measured."
    rows = [
        ("NOTIFY disabled", f"{found.never:,.0f}", ratio(1)),
        ("default, dispatcher busy", f"{found.shipped:,.0f}", ratio(found.shipped, found.never)),
        ("default, dispatcher always idle", f"{found.asleep:,.0f}", ratio(found.asleep, found.never)),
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
