"""Tasks per second from submission to recorded result, for Orbit, Procrastinate and PgQueuer on one server."""

from __future__ import annotations

import asyncio
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Final

from benchmarks.entrants import RIVALS, Entrant
from benchmarks.hosting import Hosted
from benchmarks.server import fresh_database
from benchmarks.systems.system import payload
from orbit.bench.hosting import bench_database, bench_server
from orbit.bench.serving import serving
from orbit.bench.stock import new_tenant
from orbit.model.limits import BATCH_ITEMS_MAX
from orbit.sdk import NewTask, OrbitApiError, Receipt, TaskClaim, TaskRunner, Worker
from orbit.tasks.fence import CommitMode

COMPARED: Final = ("procrastinate", "pgqueuer")


@dataclass(frozen=True, slots=True)
class Throughput:
    """One system. If it could not run, `per_second` is None and `settings` says why."""

    system: str
    settings: str
    per_second: float | None


def compare(dsn: str | None, count: int) -> list[Throughput]:
    """Run one producer beside one worker of each system, until `count` tasks are recorded as done."""
    with bench_server(dsn) as server:
        orbit = [_orbit(server, count, concurrency) for concurrency in (16, 64)]
        return orbit + [_rival(server, count, entrant) for entrant in RIVALS if entrant.name in COMPARED]


def _orbit(server: str, count: int, concurrency: int) -> Throughput:
    with bench_database(server) as dsn, serving(dsn, CommitMode.PLAIN) as url, ThreadPoolExecutor(1) as pool:
        tenant = asyncio.run(new_tenant(dsn, "throughput", 1))
        (queue,) = tenant.queue_names
        receipts: list[Receipt] = []
        runner = TaskRunner(url, tenant.token, concurrency=concurrency, tasks_max=count, on_receipt=receipts.append)

        @runner.task(queue)
        async def handle(task: TaskClaim) -> int:
            return task.input["number"]

        with Worker(url, tenant.token, worker_id="producer") as producer:
            started = time.monotonic()
            running = pool.submit(runner.run)
            try:
                for outcome in producer.submit_many(NewTask(queue, payload(number)) for number in range(count)):
                    if isinstance(outcome, OrbitApiError):
                        raise outcome
                running.result()
            finally:
                runner.stop(grace=0)
            seconds = time.monotonic() - started
    succeeded = sum(receipt.task_state == "succeeded" for receipt in receipts)
    return Throughput("orbit", f"HTTP, concurrency {concurrency}", succeeded / seconds)


def _rival(server: str, count: int, entrant: Entrant) -> Throughput:
    if (reason := entrant.missing()) is not None:
        return Throughput(entrant.name, reason, None)
    with fresh_database(server) as dsn, Hosted(entrant) as producer, Hosted(entrant) as worker:
        described = producer.call("setup", dsn=dsn, install=True)
        worker.call("setup", dsn=dsn, install=False)
        started = time.monotonic()
        worker.ask("drain", count=count, shared=False)
        producer.call("append", count=count, batch=BATCH_ITEMS_MAX)
        seconds = worker.answer("drain")["last"] - started
    return Throughput(
        f"{entrant.name} {described['versions'][entrant.package]}", described["settings"], count / seconds
    )
