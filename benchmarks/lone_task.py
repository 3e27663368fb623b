"""`python -m benchmarks.lone_task`: the CPU cost of a Django task that comes after a pause, and of one in a backlog.

Seapost's worker and django-tasks-db's take turns. With `--against`, so does the worker of another checkout.
"""

import argparse
import os
import sys
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Final
from unittest.mock import patch

from benchmarks.handlers.measure import SEAPOST, TASKS_DB, Drainer
from benchmarks.handlers.workloads import WORKLOADS
from benchmarks.rounds import Budget, Rounds, Turns, alternate
from benchmarks.server import measured_server
from seapost.telemetry import logging

PAUSE_SECONDS: Final = 0.4
"""Longer than the time after which a worker's thread counts as idle."""
LONE_TASKS: Final = 15
BACKLOG_TASKS: Final = 400


def main() -> int:
    """Print each worker's medians, and its ratio to django-tasks-db. Returns 1 if a worker has failed."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.lone_task")
    parser.add_argument("--against", type=Path, help="another checkout")
    parser.add_argument("--rounds", type=int, default=6)
    options = parser.parse_args()
    logging.configure("error")
    workers: dict[str, tuple[str, Path | None]] = {TASKS_DB: (TASKS_DB, None), SEAPOST: (SEAPOST, None)}
    workers |= {"the other checkout": (SEAPOST, options.against)} if options.against else {}
    budgets = dict.fromkeys(workers, Budget(options.rounds, 0, options.rounds, 0))
    has_failed = False
    with measured_server(None) as dsn:
        for title, is_lone in (("lone task", True), ("backlog", False)):
            turns = {name: _turns(dsn, *worker, is_lone=is_lone) for name, worker in workers.items()}
            rounds = alternate(Rounds(TASKS_DB), turns, budgets, partial(print, file=sys.stderr))
            has_failed |= bool(rounds.failures)
            for name in rounds.samples:
                print(f"{title}, {name}: {_figures(rounds, name, 'CPU' if is_lone else 'rate')}")
    return int(has_failed)


def _turns(dsn: str, system: str, checkout: Path | None, *, is_lone: bool) -> Turns:
    with ExitStack() as stack:
        with patch.dict(os.environ, {"PYTHONPATH": str(checkout.resolve() / "src")} if checkout else {}):
            worker = Drainer(stack, dsn, WORKLOADS["django-task"], system)
        while True:
            yield worker.trickle(LONE_TASKS, PAUSE_SECONDS) if is_lone else worker.drain(BACKLOG_TASKS)


def _figures(rounds: Rounds, name: str, compared: str) -> str:
    worker, server = rounds.median(name, lambda one: one.client_us), rounds.median(name, lambda one: one.server_us)
    text = f"CPU per task {(worker or 0) / 1000:.1f} ms in the worker and {(server or 0) / 1000:.1f} ms in the server"
    if ratio := rounds.ratio(name):
        text += f"; {compared} {ratio.value:.2f} times the peer's (halves {ratio.halves[0]:.2f}, {ratio.halves[1]:.2f})"
    return text


if __name__ == "__main__":
    sys.exit(main())
