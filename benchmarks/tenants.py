"""`python -m benchmarks.tenants`: a quiet tenant's latency alone, and beside another tenant's 3,000 slow jobs (F23).

A `Worker` with default settings runs the jobs. Latency is from just before the append to the start of the handler.
Each flood is appended while the quiet tenant is measured. Exits with 1 if a limited destination misses the goal.
"""

import asyncio
import os
import sys
import time
from typing import Any, Final

import psycopg

import seapost
from benchmarks.formatting import table
from benchmarks.server import fresh_database, measured_server
from seapost.database.installer import GuardLevel, migrate
from seapost.harness.percentiles import percentile
from seapost.outbox import routes
from seapost.runtime import Worker
from seapost.telemetry import logging

FLOOD: Final = 3_000
JOB_SECONDS: Final = 0.1
QUIET_EVENTS: Final = 200
QUIET_EVERY_SECONDS: Final = 0.037
WAIT_SECONDS_MAX: Final = 3.0
GOAL_FACTOR: Final = 3
QUIET: Final = seapost.Tenant("organization", "quiet", "main")
LOUD: Final = seapost.Tenant("organization", "loud", "main")
CASES: Final = {
    "`fair_lanes=64`": seapost.Destination("jobs", fair_lanes=64),
    "`tenant_concurrency=8`": seapost.Destination("jobs", tenant_concurrency=8),
    "`tenant_concurrency=100`": seapost.Destination("jobs", tenant_concurrency=100),
}


class Job(seapost.Event, type="bench.job@1"):
    """A job of the flood has no number."""

    number: int | None = None


async def _append(dsn: str, jobs: list[Job], tenant: seapost.Tenant) -> None:
    async with await psycopg.AsyncConnection.connect(dsn) as connection:
        for job in jobs:
            await seapost.append_async(connection, job, tenant=tenant)


async def _latencies(dsn: str, destination: seapost.Destination, flood: int) -> list[float]:
    """Milliseconds for each quiet event; one that has not started by the end counts as of then."""
    application, inbox = seapost.Application("bench"), seapost.Inbox("jobs")
    application.route(Job, destination)
    appended: dict[int, float] = {}
    started: dict[int | None, float] = {}

    async def run(_: psycopg.AsyncConnection[Any], job: Job) -> None:
        started[job.number] = time.monotonic()
        await asyncio.sleep(JOB_SECONDS)

    inbox.consumer(Job)(run)
    async with await psycopg.AsyncConnection.connect(dsn, autocommit=True) as connection:
        await routes.deploy(connection, application, source_release="bench", actor="bench")
        async with Worker(inbox, dsn=dsn), await psycopg.AsyncConnection.connect(dsn) as loud:
            await _append(dsn, [Job()] * 8, QUIET)  # opens the connections, and shows the inbox how slow a job is
            await asyncio.sleep(1)
            for _ in range(flood):
                await seapost.append_async(loud, Job(), tenant=LOUD)
            for number in range(QUIET_EVENTS):
                if number == QUIET_EVENTS // 10:
                    await loud.commit()
                appended[number] = time.monotonic()
                async with connection.transaction():
                    await seapost.append_async(connection, Job(number=number), tenant=QUIET)
                await asyncio.sleep(QUIET_EVERY_SECONDS)
            ends_at = time.monotonic() + WAIT_SECONDS_MAX
            while appended.keys() - started.keys() and time.monotonic() < ends_at:  # noqa: ASYNC110
                await asyncio.sleep(JOB_SECONDS)
            now = time.monotonic()
            return [(started.get(number, now) - at) * 1_000 for number, at in appended.items()]


def main() -> int:
    """Measure and print."""
    logging.configure("error")
    rows: list[tuple[str, ...]] = []
    is_met = True
    with measured_server(os.environ.get("BENCH_DSN")) as server:
        for name, destination in CASES.items():
            found: list[list[float]] = []
            for flood in (0, FLOOD):
                with fresh_database(server) as dsn:
                    migrate(dsn, guards=GuardLevel.LEAN)
                    found.append(asyncio.run(_latencies(dsn, destination, flood)))
            alone, beside = (percentile(one, 99) for one in found)
            goal = GOAL_FACTOR * alone + JOB_SECONDS * 1_000
            is_met &= beside <= goal or not destination.tenant_concurrency
            rows.append((name, *(f"{one:,.0f} ms" for one in (alone, percentile(found[1], 50), beside, goal))))
    print(table(("setting", "p99 alone", "p50 beside the flood", "p99 beside the flood", "goal"), rows))
    return int(not is_met)


if __name__ == "__main__":
    sys.exit(main())
