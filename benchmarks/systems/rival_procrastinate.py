"""Procrastinate: SQL functions, one job per fetch, status words instead of a fence."""

# pyright: reportMissingImports=false, reportUnknownMemberType=false, reportUnknownVariableType=false
# pyright: reportUnknownArgumentType=false, reportUnknownParameterType=false, reportUntypedFunctionDecorator=false
# The rival lives in an environment of its own, which the type checker does not see.

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from importlib.metadata import version
from typing import Any, Final, override

import procrastinate
from psycopg import AsyncConnection

from benchmarks.systems.system import Drained, Handler, System, payload, timed

CONCURRENCY: Final = 20
POOL_SIZE: Final = 10


class Procrastinate(System):
    """Many jobs at a time in one worker, done jobs deleted; it has no batch to set."""

    settings = f"psycopg connector, pool of {POOL_SIZE}, concurrency {CONCURRENCY}, done jobs deleted"

    def __init__(self) -> None:
        self._producer: Any = None
        self._handler = Handler()
        self._app: Any = None
        self._task: Any = None

    @override
    def versions(self) -> dict[str, str]:
        return {name: version(name) for name in ("procrastinate", "psycopg")}

    @override
    async def setup(self, dsn: str, *, install: bool) -> None:
        connector = procrastinate.PsycopgConnector(conninfo=dsn, min_size=2, max_size=POOL_SIZE)
        self._app = procrastinate.App(connector=connector)
        handler = self._handler

        @self._app.task(name="bench", queue="bench")
        async def handle(number: int, filler: str) -> None:
            handler.value({"number": number, "filler": filler})

        self._task = handle
        await self._app.open_async()
        self._producer = await AsyncConnection.connect(dsn, autocommit=True)
        if install:
            await self._app.schema_manager.apply_schema_async()

    @override
    async def append(self, count: int, batch: int) -> float:
        return await timed(count, batch, self._commit)

    async def _commit(self, numbers: Sequence[int]) -> None:
        jobs = [payload(number) for number in numbers]
        async with self._producer.transaction():
            await self._task.configure(connection=self._producer).batch_defer_async(*jobs)

    @override
    async def drain(self, count: int) -> Drained:
        self._handler.reset()
        worker = self._start()
        await self._handler.until(count)
        drained = await self._handler.drained(self._left)
        await _ended(worker)
        return drained

    @override
    async def latency(self, count: int, per_second: float) -> list[float]:
        self._handler.reset()
        worker = self._start()
        found = await self._handler.paced(count, per_second, self._commit)
        await _ended(worker)
        return found

    @override
    async def close(self) -> None:
        await self._producer.close()
        await self._app.close_async()

    async def _left(self) -> int:
        row = await self._app.connector.execute_query_one_async("select count(*) as n from procrastinate_jobs")
        return row["n"]

    def _start(self) -> asyncio.Task[None]:
        return asyncio.create_task(
            self._app.run_worker_async(
                concurrency=CONCURRENCY, delete_jobs="always", install_signal_handlers=False, wait=True
            )
        )


async def _ended(worker: asyncio.Task[None]) -> None:
    worker.cancel()
    with suppress(asyncio.CancelledError):
        await worker
