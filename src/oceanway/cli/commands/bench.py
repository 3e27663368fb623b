"""`oceanway bench`: what a run costs, measured on an embedded server."""

from __future__ import annotations

from typing import Annotated

import typer

from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.options import JsonOption
from seapost.runtime.cli import Fields, Output


def bench(
    runs: Annotated[int, typer.Option("--runs", min=1, help="Number of runs in the throughput test.")] = 1_000,
    rate: Annotated[int, typer.Option("--rate", min=1, help="Runs per second in the latency test.")] = 20,
    seconds: Annotated[int, typer.Option("--seconds", min=1, help="Duration of the latency test.")] = 30,
    growth: Annotated[
        int,
        typer.Option(
            "--growth",
            min=0,
            help="Total runs in the table growth test, which compares the first runs with the last; 0 skips it.",
        ),
    ] = 0,
    as_json: JsonOption = False,
) -> ExitCode:
    """Measure settlement throughput, latency and database cost per run.

    Latency is measured from the closing of a run to its settlement. Uses the demo's processes on temporary databases,
    without fault injection.
    """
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
