"""`make bench-rebuild`: how fast a new version of a view is folded from events that are there, few or many.

The events are written straight into the tables; the folds are real. Beside it, on the same server, the package
`eventsourcing` builds an equal view from its own store. `--against` adds another checkout, in alternating rounds.
"""

import argparse
import os
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Final

import psycopg

from benchmarks import meters
from benchmarks.accounts import fill, install, rebuild
from benchmarks.entrants import ROOT, Entrant, Kind
from benchmarks.hosting import Hosted
from benchmarks.server import fresh_database, measured_server
from benchmarks.settings import Settings
from seapost.database.installer import migrate
from seapost.telemetry import logging

SIZES: Final = (100_000, 300_000, 1_000_000)
RIVAL_EVENTS: Final = 20_000
REVISIONS: Final = 10
ENDING_SECONDS: Final = 1.0
"""The server accounts for a session's process once it has seen it end."""
RIVALS: Final = tuple(
    Entrant(
        name=f"eventsourcing, synchronous_commit {how}",
        kind=Kind.PYTHON,
        target="rival_eventsourcing:Eventsourcing",
        arguments=(how,),
        package="eventsourcing",
    )
    for how in ("on", "off")
)
"""In the form it ships, and in the fastest one."""


@dataclass(frozen=True, slots=True)
class Rebuilt:
    """One view that was built.

    Attributes:
        seconds: on the clock, which whatever else the machine does slows down.
        worker, server: microseconds of CPU time for each event; None where it cannot be seen from here.
    """

    events: int
    seconds: float
    worker: float
    server: float | None

    @property
    def per_second(self) -> float:
        """Events a second."""
        return self.events / self.seconds


def measure(dsn: str, events: int, workers: int = 1) -> Rebuilt:
    """A rebuild of that many events, in a database of their own."""
    with fresh_database(dsn) as database:
        migrate(database)
        with psycopg.connect(database, autocommit=True) as connection:
            install(connection, "1", "2")
            fill(connection, events, revisions=REVISIONS)
            worker, server = time.process_time(), meters.ended_cpu_seconds(connection)
            report = rebuild(database, "2", workers=workers)
            worker = time.process_time() - worker
            time.sleep(ENDING_SECONDS)
            ended = meters.ended_cpu_seconds(connection)
        if not report.is_complete or report.applied != events:
            message = f"{report.applied:,} of {events:,} events were applied"
            raise AssertionError(message)
        used = None if server is None or ended is None else (ended - server) * 1_000_000 / events
        return Rebuilt(events, report.seconds, worker * 1_000_000 / events, used)


def measure_checkout(dsn: str, checkout: Path, *arguments: int) -> float:
    """Events a second of a checkout's own `measure`, in a new process."""
    program = (
        "import os, sys; from benchmarks.rebuild import logging, measure; logging.configure('error');"
        " print(measure(os.environ['REBUILD_DSN'], *map(int, sys.argv[1:])).per_second)"
    )
    environment = os.environ | {"PYTHONPATH": str(checkout.absolute() / "src"), "REBUILD_DSN": dsn}
    command = [sys.executable, "-c", program, *map(str, arguments)]
    return float(subprocess.check_output(command, cwd=checkout, env=environment))


def compare(dsn: str, other: Path, events: int, rounds: int) -> float:
    """Print this checkout, with one worker and with two, beside another's default; return one worker's median."""
    entrants = {"other": (other, ()), "one worker": (ROOT, (1,)), "two workers": (ROOT, (2,))}
    rates: dict[str, list[float]] = {name: [] for name in entrants}
    for number in range(rounds):
        for name in sorted(entrants, reverse=bool(number % 2)):
            checkout, workers = entrants[name]
            rates[name].append(measure_checkout(dsn, checkout, events, *workers))
        print(f"{events:,} events:", ", ".join(f"{name} {one[-1]:,.0f}/s" for name, one in rates.items()), flush=True)
    for name in ("one worker", "two workers"):
        ratios = [mine / theirs for mine, theirs in zip(rates[name], rates["other"], strict=True)]
        print(f"{name}: {median(ratios):.2f} times {other.name} ({min(ratios):.2f} to {max(ratios):.2f})", flush=True)
    return median(rates["one worker"])


def measure_rival(dsn: str, rival: Entrant, events: int) -> float:
    """Events a second of a rival, whose history is shorter because it takes each event by itself."""
    with fresh_database(dsn) as database, Hosted(rival) as host:
        host.call("setup", dsn=database, install=True)
        host.call("append", count=events, batch=100)
        drained = host.call("drain", count=events)
        return events / (drained["last"] - drained["first"])


def main(arguments: list[str] | None = None) -> int:
    """Rebuild views of growing histories, and an equal one by each rival that is installed."""
    parser = argparse.ArgumentParser(prog="benchmarks.rebuild")
    parser.add_argument("--events", type=int, nargs="+", default=SIZES, help="sizes of the histories")
    parser.add_argument("--rival-events", type=int, default=RIVAL_EVENTS, help="of the rival's history; 0: no rival")
    parser.add_argument("--against", type=Path, metavar="CHECKOUT", help="another checkout to compare with")
    parser.add_argument("--rounds", type=int, default=3, choices=range(1, 21), metavar="N", help="with --against")
    options = parser.parse_args(arguments)
    logging.configure("error")
    best = 0.0
    with measured_server(Settings.from_environment(quick=True).dsn) as dsn:
        if options.against is None:
            print(f"{'events':>10}{'a second':>10}   µs of CPU for each: worker, server", flush=True)
        for events in options.events:
            if options.against is not None:
                best = max(best, compare(dsn, options.against, events, options.rounds))
                continue
            found = measure(dsn, events)
            best = max(best, found.per_second)
            server = "not seen" if found.server is None else f"{found.server:.0f}"
            print(f"{events:>10,}{found.per_second:>10,.0f}{found.worker:>20.0f}{server:>10}", flush=True)
        for rival in RIVALS if options.rival_events else ():
            if (why := rival.missing()) is not None:
                print(f"{rival.name}: not run: {why}")
                continue
            theirs = measure_rival(dsn, rival, options.rival_events)
            print(f"{rival.name}: {theirs:,.0f} a second; seapost does {best / theirs:.1f} times as many", flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
