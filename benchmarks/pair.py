"""`python -m benchmarks.pair ROW...`: single rows against PgQueuer, for use while optimizing. Writes no report."""

from __future__ import annotations

import argparse
import sys
from dataclasses import replace
from functools import partial
from typing import Final

from benchmarks import contest, report
from benchmarks.entrants import APPENDS, ASYNCPG, LATENCY, PGQUEUER, SEAPOST
from benchmarks.handlers.measure import compare
from benchmarks.handlers.report import goal, results_table
from benchmarks.handlers.workloads import WORKLOADS
from benchmarks.server import measured_server
from benchmarks.settings import Settings
from seapost.telemetry import logging

CONTESTS: Final = {"append": APPENDS, "latency": (LATENCY,)}
SCALE_MAX: Final = 100


def main(arguments: list[str] | None = None) -> int:
    """Measure and print. Returns 1 when work was not completed; speed never decides."""
    names = [*CONTESTS, *WORKLOADS]
    parser = argparse.ArgumentParser(prog="python -m benchmarks.pair")
    _ = parser.add_argument("rows", nargs="+", choices=names, metavar="ROW", help=", ".join(names).replace("%", "%%"))
    _ = parser.add_argument("--scale", type=float, default=0.6, help="multiplies every backlog (default 0.6)")
    _ = parser.add_argument("--repetitions", type=int, help="default: 3 for append and latency, otherwise 1")
    options = parser.parse_args(arguments)
    if not 0 < options.scale <= SCALE_MAX:
        parser.error(f"--scale must be above 0 and at most {SCALE_MAX}")
    if options.repetitions is not None and options.repetitions < 1:
        parser.error("--repetitions must be at least 1")
    logging.configure("error")
    settings = replace(Settings.from_environment(quick=True), repetitions=options.repetitions or 3)
    say = partial(print, file=sys.stderr)
    failed = False
    with measured_server(settings.dsn) as dsn:
        if handlers := [WORKLOADS[name] for name in options.rows if name in WORKLOADS]:
            found = compare(dsn, handlers, say, scale=options.scale, repetitions=options.repetitions or 1)
            print(results_table(found))
            failed = any(goal(one).failed for one in found)
        if workloads := tuple(one for name in options.rows for one in CONTESTS.get(name, ())):
            entrants = [replace(one, workloads=workloads) for one in (SEAPOST, ASYNCPG, PGQUEUER)]
            systems = contest.run(settings, dsn, entrants, say)
            print(report.systems_table(systems))
            failed |= any(one.absent for one in systems)
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
