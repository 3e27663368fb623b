"""`python -m benchmarks.pair ROW...`: single rows in paired rounds, for use while optimizing. Writes no report."""

import argparse
import sys
from dataclasses import replace
from functools import partial
from typing import Final

from benchmarks import contest, decay, report
from benchmarks.entrants import APPEND_MANY, APPEND_ONE, APPENDS, ASYNCPG, DRAIN, LATENCY, PGQUEUER, SEAPOST
from benchmarks.handlers import measure, queue_tasks
from benchmarks.handlers.workloads import COMPARED, KEPT, MEMORY, STORAGE
from benchmarks.orbit import compared
from benchmarks.results import ORBIT_SNAPSHOT, SEAPOST_SNAPSHOT
from benchmarks.rounds import Budget, Rounds
from benchmarks.server import measured_server
from benchmarks.settings import Settings
from seapost.telemetry import logging

CONTESTS: Final = {
    "append": APPENDS,
    "append-1": (APPEND_ONE,),
    "append-100": (APPEND_MANY,),
    "latency": (LATENCY,),
    "drain": (DRAIN,),
}
SEPARATE: Final = {
    **queue_tasks.COMPARISONS,
    "orbit-submit": (compared.SUBMITS, compared.submits),
    "snapshot": (SEAPOST_SNAPSHOT, decay.old_snapshot),
    "orbit-snapshot": (ORBIT_SNAPSHOT, compared.old_snapshot),
}
SCALE_MAX: Final = 10


def main(arguments: list[str] | None = None) -> int:
    """Measure and print. Returns 1 when a contestant failed or could not run; speed never decides."""
    names = [*CONTESTS, *(one.name for one in (*COMPARED, STORAGE, KEPT, *MEMORY)), *SEPARATE]
    parser = argparse.ArgumentParser(prog="python -m benchmarks.pair")
    parser.add_argument("rows", nargs="+", choices=names, metavar="ROW", help=", ".join(names).replace("%", "%%"))
    parser.add_argument("--scale", type=float, default=1.0, help="multiplies every turn and the churn (default 1)")
    parser.add_argument("--seconds", type=float, default=16.0, help="cap on the turns of each pair (default 16)")
    parser.add_argument("--rounds", "--repetitions", type=int, default=4, help="at least so many (default 4)")
    options = parser.parse_args(arguments)
    if not 0 < options.scale <= SCALE_MAX:
        parser.error(f"--scale must be above 0 and at most {SCALE_MAX}")
    if options.rounds < 1 or not options.seconds >= 0:
        parser.error("--rounds must be at least 1, and --seconds at least 0")
    logging.configure("error")
    settings = Settings.from_environment(quick=False)
    budget = Budget(options.rounds, options.seconds / 2, max(options.rounds, settings.goal.rounds_max), options.seconds)
    churn = round(settings.churn * options.scale)
    settings = replace(settings, goal=budget, survey=budget, scale=options.scale, churn=churn)
    with measured_server(settings.dsn) as dsn:
        return int(any(rounds.failures for rounds in _measure(settings, dsn, options.rows)))


def _measure(settings: Settings, dsn: str, rows: list[str]) -> list[Rounds]:
    say = partial(print, file=sys.stderr)
    show = partial(print, end="\n\n", flush=True)
    workloads = [one for name in rows for one in CONTESTS.get(name, ())]
    contested = contest.run(settings, dsn, (SEAPOST, ASYNCPG, PGQUEUER), say, workloads).workloads
    found = {report.TITLES[name]: rounds for name, rounds in contested.items()}
    for name in rows:
        if name in SEPARATE:
            title, compare = SEPARATE[name]
            found[title] = compare(settings, dsn, say)
    if found:
        show(report.tables(found))
    if handlers := measure.compare(settings, dsn, [one for one in COMPARED if one.name in rows], say):
        show(report.handlers_table(handlers))
    sizes: dict[str, float | None] = {
        one.name: measure.peak_mib(dsn, one, settings.scaled(one.events)) for one in MEMORY if one.name in rows
    }
    if STORAGE.name in rows:
        sizes |= measure.stored_bytes(dsn, STORAGE, settings.scaled(STORAGE.events))
    if KEPT.name in rows:
        sizes |= queue_tasks.kept(settings, dsn)
    if sizes:
        show(report.sizes_table(sizes))
    return [*found.values(), *handlers.values()]


if __name__ == "__main__":
    sys.exit(main())
