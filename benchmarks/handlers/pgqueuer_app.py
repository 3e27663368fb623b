"""PgQueuer's worker: enqueues as many jobs as its argument says, then works until it is killed."""

# pyright: reportMissingImports=false, reportUnknownMemberType=false, reportUnknownVariableType=false
# pyright: reportUnknownArgumentType=false, reportUntypedFunctionDecorator=false
# PgQueuer is installed in a separate environment, which the type checker does not see.

from __future__ import annotations

import json
import os
import sys
from typing import Any

import asyncpg
import uvloop
from pgqueuer import PgQueuer, Queries
from pgqueuer.db import AsyncpgDriver

from benchmarks.handlers.workloads import Work
from benchmarks.systems.rival_pgqueuer import ENTRYPOINT


async def serve(dsn: str, events: int) -> None:
    """Handlers write through asyncpg's default pool, and hold no connection while they wait."""
    work = Work()
    statement, filler = work.workload.statement.replace("%s", "$1"), "x" * work.workload.filler_bytes
    driver = AsyncpgDriver(await asyncpg.connect(dsn))
    payloads = [json.dumps({"number": number, "filler": filler}).encode() for number in range(events)]
    await Queries(driver).install()
    _ = await Queries(driver).enqueue([ENTRYPOINT] * events, payloads, [0] * events)
    pool: Any = await asyncpg.create_pool(dsn)
    queue = PgQueuer(driver)

    @queue.entrypoint(ENTRYPOINT)
    async def handle(job: Any) -> None:  # noqa: ANN401 - PgQueuer's own type
        number = json.loads(job.payload)["number"]
        await work.run(number, lambda: pool.execute(statement, number))

    await queue.run(batch_size=work.workload.pgqueuer_batch)


if __name__ == "__main__":
    uvloop.run(serve(os.environ["BENCH_DSN"], int(sys.argv[1])))
