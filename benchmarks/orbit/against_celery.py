"""`python -m benchmarks.orbit.against_celery [--quick]`: CPU per task, from its submission to its result at the client.

Both systems have default settings and two worker processes, and flush each change to disk before they answer.
"""

import argparse
import asyncio
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from importlib.metadata import version
from importlib.util import find_spec
from pathlib import Path
from typing import Final

import psycopg

from benchmarks import machine
from benchmarks.entrants import ROOT
from benchmarks.formatting import rough, table
from benchmarks.hosting import SystemFailed
from benchmarks.meters import server_cpu_seconds, tree_cpu_seconds
from benchmarks.orbit.participants import WORKERS
from benchmarks.rounds import Budget, Rounds, Sample, Turns, alternate
from orbit.bench.hosting import bench_database, bench_server
from orbit.bench.stock import new_tenant
from seapost.harness import free_port

ORBIT, CELERY = "Orbit", "Celery on Redis"
SINGLE: Final = "20 single submissions a second"
WORKLOADS: Final = {"batches": (1_280, 0.0), SINGLE: (100, 0.05)}
"""The tasks of a turn, and the seconds between submissions."""
ROUNDS: Final = 6
SINGLE_RATIO_MAX: Final = 2.2
PARTICIPANT: Final = (sys.executable, "-m", "benchmarks.orbit.participants")


class Processes:
    """The processes of one system, which end when `stack` closes. The last one is its client."""

    def __init__(self, stack: ExitStack, database_seconds: Callable[[], float] = float, **variables: str) -> None:
        self._stack, self._database_seconds = stack, database_seconds
        self._folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="orbit-bench-")))
        self._environment = os.environ | {"PYTHONPATH": str(ROOT)} | variables
        self._processes: list[subprocess.Popen[bytes]] = []

    def start(self, *command: str, is_client: bool = False) -> None:
        """Start one more process."""
        log = self._stack.enter_context((self._folder / "log").open("ab"))
        output = subprocess.PIPE if is_client else log
        process = subprocess.Popen(
            command, cwd=self._folder, env=self._environment, stdin=subprocess.PIPE, stdout=output, stderr=log
        )
        self._processes.append(self._stack.enter_context(process))
        self._stack.callback(process.terminate)

    def turns(self, tasks: int, pause: float) -> Turns:
        """The value is the CPU time of all processes, in microseconds per task."""
        client = self._processes[-1]
        while client.stdin and client.stdout:
            before = self._cpu_seconds()
            os.write(client.stdin.fileno(), f"{tasks} {pause}\n".encode())
            if not client.stdout.readline() or any(one.poll() is not None for one in self._processes):
                raise SystemFailed(f"a process ended\n{(self._folder / 'log').read_text()[-1_500:]}")
            yield Sample((self._cpu_seconds() - before) * 1e6 / tasks)

    def _cpu_seconds(self) -> float:
        return self._database_seconds() + sum(tree_cpu_seconds(one.pid) for one in self._processes)


def _orbit(stack: ExitStack, dsn: str) -> Processes:
    tenant, port = asyncio.run(new_tenant(dsn, "bench", 1)), free_port()
    connection = stack.enter_context(psycopg.connect(dsn, autocommit=True))
    processes = Processes(
        stack,
        lambda: server_cpu_seconds(connection),
        ORBIT_DATABASE_URL=dsn,
        BENCH_URL=f"http://127.0.0.1:{port}",
        BENCH_TOKEN=tenant.token,
        BENCH_QUEUE=tenant.queue_names[0],
    )
    processes.start(sys.executable, "-c", "from orbit.cli.main import main; main()", "serve", f"--port={port}")
    for _ in range(WORKERS):
        processes.start(*PARTICIPANT, "orbit", "worker")
    processes.start(*PARTICIPANT, "orbit", "client", is_client=True)
    return processes


def _celery(stack: ExitStack) -> Processes:
    port = free_port()
    processes = Processes(stack, BENCH_URL=f"redis://127.0.0.1:{port}")
    durable = ("--appendonly", "yes", "--appendfsync", "always", "--save", "")
    processes.start("redis-server", "--bind", "127.0.0.1", "--port", str(port), *durable)
    processes.start(*PARTICIPANT, "celery", "worker")
    processes.start(*PARTICIPANT, "celery", "client", is_client=True)
    return processes


def report(*, rounds: int = ROUNDS, scale: float = 1.0) -> str:
    """Measure both workloads in paired rounds, and return the table in Markdown."""
    rows: list[list[str]] = []
    budget, load = Budget(rounds, 0, rounds, 0), os.getloadavg()[0]
    with bench_server(None) as server, bench_database(server) as dsn, ExitStack() as stack:
        systems = {ORBIT: _orbit(stack, dsn), CELERY: _celery(stack)}
        for name, (tasks, pause) in WORKLOADS.items():
            turns = {system: one.turns(round(tasks * scale), pause) for system, one in systems.items()}
            found = alternate(Rounds(CELERY), turns, dict.fromkeys(turns, budget), partial(print, file=sys.stderr))
            if (ratio := found.ratio(ORBIT)) is None:
                raise SystemFailed(f"{name}: {found.failures}")
            costs = [rough(found.median(system), "µs") for system in systems]
            rows.append([name, *costs, rough(ratio.value, "×"), ", ".join(map(rough, ratio.halves))])
            if name == SINGLE:
                verdict = "met" if ratio.value <= SINGLE_RATIO_MAX else "**missed**"
                rows[-1][0] += f"; goal {SINGLE_RATIO_MAX} ×, {verdict}"
        shape, postgresql = machine.shape(), machine.server(dsn)["postgresql"]
    redis = subprocess.run(["redis-server", "--version"], capture_output=True, text=True, check=True).stdout.split()[2]
    return (
        f"{table(['CPU per task', *systems, 'ratio', 'halves'], rows)}\n\n"
        f"These are the medians of {rounds} paired rounds on {shape['cores']} cores, with Python {shape['python']}, "
        f"PostgreSQL {postgresql}, Celery {version('celery')} and Redis {redis.removeprefix('v=')}. "
        f"The load average was {load:.1f} before."
    )


if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="benchmarks.orbit.against_celery")
    parser.add_argument("--quick", action="store_true", help="only to see that everything runs")
    is_quick = parser.parse_args().quick
    if sys.platform != "linux" or not (shutil.which("redis-server") and find_spec("celery") and find_spec("redis")):
        sys.exit("This needs Linux, redis-server, and the packages celery and redis.")
    print(report(rounds=2, scale=0.2) if is_quick else report())
