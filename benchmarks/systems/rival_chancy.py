"""Chancy: a queue with several executors; jobs stay in the table when they are done."""

# pyright: reportMissingImports=false, reportUnknownMemberType=false, reportUnknownVariableType=false
# pyright: reportUnknownArgumentType=false, reportUnknownParameterType=false, reportUntypedFunctionDecorator=false
# pyright: reportUntypedClassDecorator=false, reportAttributeAccessIssue=false, reportFunctionMemberAccess=false
# The rival lives in an environment of its own, which the type checker does not see.

from collections.abc import AsyncGenerator, Sequence
from contextlib import asynccontextmanager
from importlib.metadata import version
from typing import Any, Final, override

from chancy import Chancy as App
from chancy import Queue, Worker, job
from psycopg import AsyncConnection
from psycopg.rows import dict_row

from benchmarks.systems.system import Drained, Handler, System, payload, timed

QUEUE: Final = "bench"
CONCURRENCY: Final = 500
HANDLER: Final = Handler()


@job(queue=QUEUE)
async def handle(*, number: int, filler: str) -> None:
    """Count one job; jobs are found by the name of their function, so it stands in the module."""
    HANDLER.value({"number": number, "filler": filler})


class Chancy(System):
    """Jobs on the event loop, 500 at a time, polled again as soon as one is done."""

    settings = f"asyncio executor, concurrency {CONCURRENCY}, eager polling"

    def __init__(self) -> None:
        self._producer: Any = None
        self._app: Any = None

    @override
    def versions(self) -> dict[str, str]:
        return {name: version(name) for name in ("chancy", "psycopg")}

    @override
    async def setup(self, dsn: str, *, install: bool) -> None:
        self._app = App(dsn)
        await self._app.__aenter__()
        self._producer = await AsyncConnection.connect(dsn, autocommit=True)
        if install:
            await self._app.migrate()
            queue = Queue(
                QUEUE, concurrency=CONCURRENCY, executor=App.Executor.Async, polling_interval=1, eager_polling=True
            )
            await self._app.declare(queue)

    @override
    async def append(self, count: int, batch: int) -> float:
        return await timed(count, batch, self._commit)

    async def _commit(self, numbers: Sequence[int]) -> None:
        jobs = [handle.job.with_kwargs(**payload(number)) for number in numbers]
        async with self._producer.transaction(), self._producer.cursor(row_factory=dict_row) as cursor:
            await self._app.push_many_ex(cursor, jobs)

    @override
    async def drain(self, count: int) -> Drained:
        HANDLER.reset()
        async with self._working():
            await HANDLER.until(count)
            return await HANDLER.drained(self._left)

    @override
    async def latency(self, count: int, per_second: float) -> list[float]:
        HANDLER.reset()
        async with self._working():
            return await HANDLER.paced(count, per_second, self._commit)

    @override
    async def close(self) -> None:
        await self._producer.close()
        await self._app.__aexit__(None, None, None)

    @asynccontextmanager
    async def _working(self) -> AsyncGenerator[None]:
        async with Worker(self._app, register_signal_handlers=False):
            yield

    async def _left(self) -> int:
        async with self._app.pool.connection() as connection:
            cursor = await connection.execute(
                "select count(*) as n from chancy_jobs where state in ('pending', 'running', 'retrying')"
            )
            row = await cursor.fetchone()
            return row["n"] if isinstance(row, dict) else row[0]
