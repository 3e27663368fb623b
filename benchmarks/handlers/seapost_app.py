"""The inbox that `seapost dispatch --app` and `seapost serve` load."""

import asyncio
import os
from functools import cache
from typing import Any, cast

import asyncpg
from psycopg import AsyncConnection

from benchmarks.drain import DESTINATION
from benchmarks.events import Measured
from benchmarks.handlers.workloads import Work
from seapost import Inbox

work = Work()
statement = work.workload.statement.encode()
inbox = Inbox(DESTINATION, transaction_per_event=work.workload.commits_each)

if work.workload.is_external:
    numbered = work.workload.statement.replace("%s", "$1")

    @cache
    def own_pool() -> asyncio.Future[Any]:
        """The same default asyncpg pool that PgQueuer's handler writes through."""
        return asyncio.ensure_future(cast("Any", asyncpg).create_pool(os.environ["BENCH_DSN"]))

    @inbox.effect(Measured)
    async def send(event: Measured) -> None:
        """Stand in for a call to another service."""
        pool = await own_pool()
        await work.run(event.number, lambda: pool.execute(numbered, event.number))

elif work.workload.is_prepared:

    async def call_out(event: Measured) -> dict[str, int]:
        """Return what a service might answer."""
        await work.wait()
        return {"number": event.number}

    @inbox.consumer(Measured, prepare=call_out)
    async def apply_prepared(transaction: AsyncConnection[Any], event: Measured, answer: dict[str, int]) -> None:
        """Write the answer in the receipt's transaction."""
        await work.write(event.number, lambda: transaction.execute(statement, (answer["number"],)))

elif work.workload.is_batch:

    @inbox.batch(Measured)
    async def apply_batch(transaction: AsyncConnection[Any], events: list[Measured]) -> None:
        """Write the rows of the `insert` workload with one COPY."""
        work.progress.note_call()
        async with transaction.cursor().copy("copy effect (number) from stdin") as copy:
            for event in events:
                await copy.write_row((event.number,))
        work.progress.note_return(len(events))

else:

    @inbox.consumer(Measured)
    async def apply(transaction: AsyncConnection[Any], event: Measured) -> None:
        """Do the work in the receipt's transaction."""
        await work.run(event.number, lambda: transaction.execute(statement, (event.number,)))
