"""`python -m benchmarks.handlers [WORKLOAD...]`: the handler workloads alone, into build/bench/handlers.md."""

from __future__ import annotations

import argparse
import os
import sys
from functools import partial
from typing import Final

from benchmarks import machine
from benchmarks.handlers import report
from benchmarks.handlers.measure import compare
from benchmarks.handlers.workloads import WORKLOADS
from benchmarks.publish import BUILT
from benchmarks.server import measured_server
from seapost.telemetry import logging

SCALE_MAX: Final = 100


def main(arguments: list[str] | None = None) -> int:
    """Measure and print the table. Returns 1 when Seapost fails to drain a backlog; speed never decides."""
    names = ", ".join(WORKLOADS)
    parser = argparse.ArgumentParser(prog="benchmarks.handlers")
    _ = parser.add_argument("workloads", nargs="*", metavar="WORKLOAD", help=names.replace("%", "%%"))
    _ = parser.add_argument("--scale", type=float, default=1.0, help="multiplies every backlog (default 1)")
    _ = parser.add_argument("--repetitions", type=int, default=1, help="runs of each workload (default 1)")
    options = parser.parse_args(arguments)
    for name in options.workloads:
        if name not in WORKLOADS:
            parser.error(f"WORKLOAD must be one of {names}, not {name!r}")
    if not 0 < options.scale <= SCALE_MAX:
        parser.error(f"--scale must be above 0 and at most {SCALE_MAX}")
    if options.repetitions < 1:
        parser.error("--repetitions must be at least 1")
    logging.configure("error")
    chosen = [WORKLOADS[name] for name in options.workloads or WORKLOADS]
    say = partial(print, file=sys.stderr)
    with measured_server(os.environ.get("BENCH_DSN")) as dsn:
        environment = machine.shape() | machine.server(dsn)
        found = compare(dsn, chosen, say, scale=options.scale, repetitions=options.repetitions)
    report.write(found, environment, BUILT)
    print(report.results_table(found))
    say(f"the report is {os.path.relpath(BUILT / 'handlers.md')}")
    return int(any(report.goal(one).failed for one in found))


if __name__ == "__main__":
    sys.exit(main())
