"""`oceanway bench`: what a run costs, measured on an embedded server."""

from dataclasses import asdict
from pathlib import Path
from typing import Annotated

import typer

from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.options import JsonOption
from seapost.internal import Fields, Output, Table


def bench(
    runs: Annotated[int, typer.Option("--runs", min=1, help="Number of runs in the throughput test.")] = 1_000,
    rate: Annotated[int, typer.Option("--rate", min=1, help="Runs per second in the latency test.")] = 20,
    seconds: Annotated[int, typer.Option("--seconds", min=1, help="Duration of each timed test.")] = 30,
    growth: Annotated[
        int,
        typer.Option(
            "--growth",
            min=0,
            help="Total runs in the table growth test, which compares the first runs with the last; 0 skips it.",
        ),
    ] = 0,
    as_json: JsonOption = False,
    trace: Annotated[
        list[Path] | None,
        typer.Option(
            metavar="FILE",
            help="Measure `oceanway up` instead, with this CSV file of the Azure LLM inference trace. Repeatable.",
        ),
    ] = None,
    baseline: Annotated[
        Path | None,
        typer.Option(metavar="DIR", help="With --trace or --idle, also measure the release in this `src` directory."),
    ] = None,
    idle: Annotated[
        bool, typer.Option("--idle", help="Measure the CPU time and connections of an idle `oceanway up` instead.")
    ] = False,
) -> ExitCode:
    """Measure settlement throughput, latency and database cost per run.

    Latency is measured from the closing of a run to its settlement. Uses the demo's processes on temporary databases,
    without fault injection. With --trace, measures metered calls, imports and storage per call.
    """
    if idle and trace:
        raise typer.BadParameter("cannot be combined with --trace", param_hint="--idle")
    if baseline is not None and not ((trace or idle) and (baseline / "oceanway/api").is_dir()):
        raise typer.BadParameter(
            "needs --trace or --idle, and must be the src directory of the last release", param_hint="--baseline"
        )
    if idle:
        _idle(baseline, seconds, Output(as_json=as_json))
        return ExitCode.DONE
    if trace:
        _metered(trace, baseline, seconds, Output(as_json=as_json))
        return ExitCode.DONE
    from rich.console import Console  # noqa: PLC0415 - for this command alone

    from oceanway.bench.measure import BenchSettings, run_bench  # noqa: PLC0415 - as above

    figures = run_bench(BenchSettings(runs, rate, seconds, growth), Console(stderr=True))
    p50, p99 = figures.closure_to_settled
    told = {
        "single-attempt runs per second": f"{figures.single_attempt_per_second:.1f}",
        "admission": "p50 {:.1f} ms, p99 {:.1f} ms".format(*(1_000 * one for one in figures.admission)),
        "settled per second": f"{figures.settled_per_second:.1f}",
        "closure to settled": f"p50 {p50:.2f} s, p99 {p99:.2f} s",
        "round trips per run": "not counted" if figures.statements is None else f"{figures.statements:.0f}",
        "transactions per run": f"{figures.transactions:.0f}",
        "WAL per run": f"{figures.wal / 1_000:.0f} kB",
    }
    if figures.growth_ratio is not None:
        told["time of the last runs"] = f"{figures.growth_ratio:.2f} × that of the first"
        told["pages of the last runs"] = f"{figures.growth_ratio_pages:.2f} × those of the first"
    Output(as_json=as_json).emit(figures.document(), Fields(told))
    return ExitCode.DONE


def _metered(files: list[Path], baseline: Path | None, seconds: int, output: Output) -> None:
    from oceanway.bench import metered  # noqa: PLC0415 - for this option alone
    from seapost.runtime.signals import interruptible  # noqa: PLC0415 - as above

    trace = metered.read_trace(files)
    sources = {"current": None} | ({} if baseline is None else {"baseline": baseline})
    found: dict[str, metered.Metered] = {}
    with interruptible():
        for name, source in sources.items():
            with output.progress(f"measuring the {name} release"):
                found[name] = metered.measure(trace, seconds, source)
    measures = {
        "metered calls per second": [one.calls_per_second for one in found.values()],
        "admission p50 at half that rate, ms": [1_000 * one.admission[0] for one in found.values()],
        "admission p99 at half that rate, ms": [1_000 * one.admission[1] for one in found.values()],
        "imported rows per second": [one.rows_per_second for one in found.values()],
        "the same, with windows posted": [one.rows_per_second_posted for one in found.values()],
        "kB stored per call": [one.bytes_per_call / 1_000 for one in found.values()],
    }
    _compare(output, {name: asdict(one) for name, one in found.items()}, measures)


def _idle(baseline: Path | None, seconds: int, output: Output) -> None:
    from oceanway.bench import idle  # noqa: PLC0415 - for this option alone
    from seapost.runtime.signals import interruptible  # noqa: PLC0415 - as above

    sources = {"current": None} | ({} if baseline is None else {"baseline": baseline})
    with interruptible(), output.progress("measuring"):
        found = idle.measure(seconds, list(sources.values()))
    measures: dict[str, list[float]] = {}
    for period, costs in (
        ("10 s after the start", [one.early for one in found]),
        ("a minute after the start", [one.later for one in found]),
        ("10 s after a burst", [one.after_burst for one in found]),
    ):
        measures[f"% of a core, from {period}"] = [100 * (one.python + one.postgres) for one in costs]
        measures[f"connections, {period} plus {seconds} s"] = [one.connections for one in costs]
    measures["first call to the ledger, s"] = [one.first_bill_seconds for one in found]
    measures["next calls to the ledger, s"] = [one.next_bill_seconds for one in found]
    measures["calls per second in the burst"] = [one.calls_per_second for one in found]
    _compare(output, {name: asdict(one) for name, one in zip(sources, found, strict=True)}, measures)


def _compare(output: Output, found: dict[str, object], measures: dict[str, list[float]]) -> None:
    rows = [
        (name, *(f"{value:,.1f}" for value in values), *(f"{values[0] / other:.3g}" for other in values[1:]))
        for name, values in measures.items()
    ]
    headings = ("measure", *found, *(("ratio",) if len(found) > 1 else ()))
    output.emit(found, Table(headings, rows))
