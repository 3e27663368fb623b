"""`python -m benchmarks.handlers.burst_app SYSTEM JOURNAL`: one worker of the burst benchmark."""

import asyncio
import os
import sys
from importlib import import_module
from pathlib import Path
from typing import Final

from benchmarks.handlers.workloads import ENTRYPOINT

CONCURRENCY: Final = 4
JOB_SECONDS: Final = 1.0


async def job(number: int, **_others: object) -> None:
    """Wait, then note which process ran the job."""
    await asyncio.sleep(JOB_SECONDS)
    with Path(sys.argv[2]).open("a", encoding="ascii") as journal:  # noqa: ASYNC230 - one short line
        journal.write(f"{os.getpid()} {number}\n")


def _seapost() -> None:
    from benchmarks.drain import DESTINATION  # noqa: PLC0415 - the rivals' environment has no Seapost
    from benchmarks.events import Measured  # noqa: PLC0415
    from seapost import Inbox, runtime  # noqa: PLC0415

    async def run(event: Measured) -> None:
        await job(event.number)

    inbox = Inbox(DESTINATION)
    inbox.effect(Measured, concurrency=CONCURRENCY)(run)
    runtime.Worker(inbox).run()


async def _procrastinate() -> None:
    procrastinate = import_module("procrastinate")
    app = procrastinate.App(connector=procrastinate.PsycopgConnector(conninfo=os.environ["BENCH_DSN"]))
    app.task(name=ENTRYPOINT)(job)
    async with app.open_async():
        if not await app.check_connection_async():
            await app.schema_manager.apply_schema_async()
        await app.run_worker_async(concurrency=CONCURRENCY)


if __name__ == "__main__":
    if sys.argv[1] == "seapost":
        _seapost()
    else:
        asyncio.run(_procrastinate())
