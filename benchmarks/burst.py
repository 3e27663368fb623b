"""`python -m benchmarks.burst`: a burst of one-second jobs on one worker and on four, beside Procrastinate.

Every worker runs four jobs at a time. The clock runs from the commit of the burst until the queue is empty.
"""

import argparse
import os
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Mapping
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import psycopg

from benchmarks import entrants, meters
from benchmarks.events import install
from benchmarks.formatting import table
from benchmarks.handlers import burst_app
from benchmarks.handlers.measure import PROCRASTINATE, QUEUED, SEAPOST
from benchmarks.handlers.workers import Workers
from benchmarks.handlers.workloads import Workload
from benchmarks.server import fresh_database, measured_server
from seapost.telemetry import logging

JOBS: Final = 240
LIVE: Final = {
    SEAPOST: "select count(*) from seapost.live_dispatchers",
    PROCRASTINATE: "select count(*) from procrastinate_workers",
}


@dataclass(frozen=True, slots=True)
class Burst:
    """One system's times on one worker and on four, and how many jobs each of the four ran."""

    one_seconds: float
    four_seconds: float
    shares: list[int]


def measure(server: str, system: str, processes: int, jobs: int) -> tuple[float, list[int]]:
    """The seconds of one burst, and how many jobs each worker ran. Raises SystemFailed unless each job ran once."""
    with ExitStack() as stack:
        dsn = stack.enter_context(fresh_database(server))
        journal = Path(stack.enter_context(tempfile.TemporaryDirectory()), "journal")
        queue = stack.enter_context(psycopg.connect(dsn, autocommit=True))
        workers = Workers(stack, dsn, Workload("burst", "", jobs), dsn)
        python, name, append = entrants.RIVAL_PYTHON, "procrastinate", workers.append_procrastinate
        if system == SEAPOST:
            python, name, append = sys.executable, "seapost", workers.append_seapost
            install(dsn)

        def are_live() -> bool:
            with suppress(psycopg.errors.UndefinedTable):  # Procrastinate's first worker installs the schema
                return meters.scalar(queue, LIVE[system]) == len(workers.process_ids)
            return False

        for _ in range(processes):
            workers.start(python, "-m", burst_app.__name__, name, journal)
            workers.wait_for_start(are_live)
        time.sleep(1)  # a worker registers before it listens
        append(queue, range(jobs))
        began = time.monotonic()
        if not workers.wait(lambda: meters.scalar(queue, QUEUED[system]) == 0, 30 + jobs * burst_app.JOB_SECONDS):
            raise workers.failure("did not finish the burst")
        seconds = time.monotonic() - began
        rows = [line.split() for line in journal.read_text(encoding="ascii").splitlines()]
        if sorted(int(number) for _, number in rows) != list(range(jobs)):
            raise workers.failure("did not run each job once")
        ran = Counter(int(process_id) for process_id, _ in rows)
        return seconds, [ran[process_id] for process_id in workers.process_ids]


def compare(server: str, jobs: int) -> tuple[dict[str, Burst], str]:
    """The figures by system, and why a system is absent, if one is."""
    found: dict[str, Burst] = {}
    absent = ""
    for system in (entrants.SEAPOST, entrants.PROCRASTINATE):
        if reason := system.missing():
            absent = f"{system.name} was not run: {reason}"
            continue
        (one, _), (four, shares) = (measure(server, system.name, processes, jobs) for processes in (1, 4))
        found[system.name] = Burst(one, four, shares)
    return found, absent


def figures(bursts: Mapping[str, Burst]) -> str:
    """A table with one row for each system."""
    rows = [
        (name, f"{one:.1f} s", f"{four:.1f} s", f"{one / four:.2f} ×", ", ".join(map(str, burst.shares)))
        for name, burst in bursts.items()
        for one, four in [(burst.one_seconds, burst.four_seconds)]
    ]
    return table(("system", "one worker", "four workers", "speed-up", "jobs of each"), rows)


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.burst")
    parser.add_argument("--jobs", type=int, default=JOBS, help=f"the size of the burst (default {JOBS})")
    if (jobs := parser.parse_args().jobs) < 1:
        parser.error("--jobs must be at least 1")
    logging.configure("error")
    with measured_server(os.environ.get("BENCH_DSN")) as server:
        found, absent = compare(server, jobs)
    print(f"{figures(found)}\n{absent}".rstrip())


if __name__ == "__main__":
    main()
