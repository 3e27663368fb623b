"""PgQueuer's worker: installs its schema, then works until it is killed."""

# pyright: reportMissingImports=false, reportUnknownMemberType=false, reportUnknownVariableType=false
# pyright: reportUnknownArgumentType=false, reportUntypedFunctionDecorator=false
# PgQueuer is installed in a separate environment, which the type checker does not see.

import json
import os
from typing import Any

import asyncpg
import uvloop
from pgqueuer import PgQueuer, Queries
from pgqueuer.db import AsyncpgDriver

from benchmarks.handlers.workloads import ENTRYPOINT, INSTALLED, Work


async def serve(dsn: str) -> None:
    """Handlers write through asyncpg's default pool, and hold no connection while they wait."""
    work = Work()
    statement = work.workload.statement.replace("%s", "$1")
    driver = AsyncpgDriver(await asyncpg.connect(dsn))
    await Queries(driver).install()
    print(INSTALLED, flush=True)
    pool: Any = await asyncpg.create_pool(dsn)
    queue = PgQueuer(driver)

    @queue.entrypoint(ENTRYPOINT)
    async def handle(job: Any) -> None:  # noqa: ANN401 - PgQueuer's own type
        number = json.loads(job.payload)["number"]
        await work.run(number, lambda: pool.execute(statement, number))

    # By default it runs only two batches at once, which would limit the handlers that wait.
    await queue.run(batch_size=work.workload.pgqueuer_batch, max_concurrent_tasks=0)


if __name__ == "__main__":
    uvloop.run(serve(os.environ["BENCH_DSN"]))
