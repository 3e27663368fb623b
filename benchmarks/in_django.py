"""What a queue costs a Django project outside its workers: tests, `migrate`, a unique enqueue and the help."""

import asyncio
import os
import resource
import subprocess
import sys
from collections.abc import Generator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final

from benchmarks.entrants import RIVAL_PYTHON, ROOT
from benchmarks.meters import CpuMeter
from benchmarks.relay import Relay
from benchmarks.rounds import NotRun, Rounds, Sample, Say, Turns, alternate
from benchmarks.server import COUNTED, fresh_database, measured_server
from benchmarks.settings import Settings

TEST: Final = "A `TransactionTestCase` that uses no queue"
HELP: Final = "The program's `--help`"
MIGRATE: Final = "`migrate` on a new database"
UNIQUE: Final = "An enqueue with a unique key, outside `atomic`"
ALONE: Final = "django"
SEAPOST: Final = "seapost"
QUEUES: Final = (ALONE, SEAPOST, "django-tasks-db", "procrastinate")
TESTS: Final = 20
JOBS: Final = 20

_WITH_UNIQUE_KEYS: Final = (SEAPOST, "procrastinate")
_PROGRAMS: Final = {
    "celery": (str(RIVAL_PYTHON), "-m", "celery"),
    SEAPOST: (sys.executable, "-c", "from seapost.cli.main import main; main()"),
}
_CACHING: Final = {"PYTHONDONTWRITEBYTECODE": ""}  # an installed program has its bytecode


@dataclass(frozen=True, slots=True)
class Comparison:
    """`workloads` has CPU time in microseconds, and `round_trips` a count for each workload and queue."""

    workloads: dict[str, Rounds]
    round_trips: dict[str, dict[str, float]]


def missing() -> str | None:
    """Why this cannot be measured here; None when it can."""
    return None if RIVAL_PYTHON.exists() else "the other queues are not installed; run `make rivals`"


def compare(settings: Settings, dsn: str, say: Say) -> Comparison:
    """Time in paired rounds, and count on a server of its own, because the relay needs a Unix socket."""
    contestants = {
        TEST: (ALONE, {queue: _tests(queue, dsn, settings.scaled(TESTS, 2)) for queue in QUEUES}),
        HELP: ("celery", {name: _help(command) for name, command in _PROGRAMS.items()}),
    }
    workloads = {
        title: alternate(
            Rounds(reference), turns, dict.fromkeys(turns, settings.survey) | {SEAPOST: settings.goal}, say
        )
        for title, (reference, turns) in contestants.items()
    }
    round_trips: dict[str, dict[str, float]] = {MIGRATE: {}, UNIQUE: {}}
    with measured_server(None, COUNTED) as server:
        for queue in QUEUES:
            with fresh_database(server) as database:
                for title, count in asyncio.run(_round_trips(queue, database)).items():
                    round_trips[title][queue] = count
    return Comparison(workloads, round_trips)


@contextmanager
def _project(queue: str, dsn: str) -> Generator[subprocess.Popen[str]]:
    python = sys.executable if queue in {ALONE, SEAPOST} else RIVAL_PYTHON
    command, pipe = [python, "-m", "benchmarks.django_project", queue, dsn], subprocess.PIPE
    with subprocess.Popen(command, cwd=ROOT, env=os.environ | _CACHING, stdin=pipe, stdout=pipe, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def _ask(project: subprocess.Popen[str], function: str, count: int = 1) -> None:
    print(function, count, file=project.stdin, flush=True)
    if project.stdout is None or project.stdout.readline() != "done\n":
        raise RuntimeError(f"the project has failed in {function}")


def _tests(queue: str, server: str, count: int) -> Turns:
    with fresh_database(server) as dsn, _project(queue, dsn) as project:
        _ask(project, "migrate")
        meter = CpuMeter(dsn, [project.pid])
        while True:
            meter.start()
            _ask(project, "tests", count)
            used = meter.sample(count, 1)
            if used.server_us is None or used.client_us is None:
                raise NotRun("the server's processes are not visible")
            yield Sample(used.server_us + used.client_us, used.server_us, used.client_us)


def _help(command: tuple[str, ...]) -> Turns:
    def used_us() -> float:
        return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) * 1e6

    while True:
        before = used_us()
        subprocess.run([*command, "--help"], env=os.environ | _CACHING, capture_output=True, check=True)
        yield Sample(used := used_us() - before, None, used)


async def _round_trips(queue: str, dsn: str) -> dict[str, float]:
    async def counted(function: str, count: int) -> float:
        before = relay.trips
        await asyncio.to_thread(_ask, project, function, count)
        return (relay.trips - before) / count

    async with Relay(dsn) as relay:
        with _project(queue, relay.dsn) as project:
            found = {MIGRATE: await counted("migrate", 1)}
            if queue in _WITH_UNIQUE_KEYS:
                await counted("unique", 1)  # a process's first one may connect, and compare the routes
                found[UNIQUE] = await counted("unique", JOBS)
    return found
