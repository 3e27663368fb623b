"""`python -m benchmarks.handlers.queue_app SYSTEM`: a worker of `seapost.Queue` or Procrastinate, with one function."""

import os
import sys
from functools import cache
from importlib import import_module
from threading import Lock
from typing import Any, Final

import uvloop
from psycopg import Connection
from psycopg_pool import ConnectionPool

from benchmarks.handlers.workloads import (
    ENTRYPOINT,
    INSERT,
    INSTALLED,
    QUEUE_CONCURRENCY,
    URGENT_PRIORITY,
    Work,
    Workload,
)

_LOCK: Final = Lock()
_work: Final = cache(Work)


@cache
def _pool() -> ConnectionPool:
    return ConnectionPool(os.environ["BENCH_DSN"], min_size=QUEUE_CONCURRENCY, kwargs={"autocommit": True}, open=True)


def write_atomic(connection: Connection[Any], number: int, filler: str) -> None:
    """Insert one row, in any thread."""
    del filler
    progress = _work().progress
    progress.note_call(is_urgent=number < 0)
    connection.execute(INSERT, (number,))
    with _LOCK:
        progress.note_return()


def write(number: int, filler: str) -> None:
    """The same on a connection of the task's own pool, which commits each row."""
    with _pool().connection() as connection:
        write_atomic(connection, number, filler)


@cache
def declare(workload: Workload) -> tuple[Any, dict[int, Any]]:
    """A queue at its defaults, and its task of each priority."""
    jobs = import_module("seapost").Queue()  # the rivals' environment has no Seapost
    function = write_atomic if workload.is_atomic else write
    priorities = (*workload.priorities, URGENT_PRIORITY) if workload.is_overtaken else workload.priorities
    return jobs, {
        priority: jobs.task(atomic=workload.is_atomic, name=f"write{index}", priority=priority)(function)
        for index, priority in enumerate(priorities)
    }


def _seapost() -> None:
    runtime = import_module("seapost.runtime")
    jobs, _ = declare(_work().workload)
    runtime.migrate()
    runtime.apply_routes(jobs)
    print(INSTALLED, flush=True)
    runtime.Worker(jobs).run()


async def _procrastinate() -> None:
    procrastinate = import_module("procrastinate")
    app = procrastinate.App(connector=procrastinate.PsycopgConnector(conninfo=os.environ["BENCH_DSN"]))
    app.task(name=ENTRYPOINT)(write)
    async with app.open_async():
        await app.schema_manager.apply_schema_async()
        print(INSTALLED, flush=True)
        await app.run_worker_async(concurrency=QUEUE_CONCURRENCY)


if __name__ == "__main__":
    _ = _work(), _pool()  # before threads can race for them
    if sys.argv[1] == "seapost":
        _seapost()
    else:
        uvloop.run(_procrastinate())
