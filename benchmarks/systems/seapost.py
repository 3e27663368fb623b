"""Seapost at default settings, through its public API: `append` in the caller's transaction, and a `Worker`."""

import asyncio
from collections.abc import Sequence
from importlib.metadata import version
from typing import Any, Final, cast, override

import asyncpg
import psycopg

import seapost
from benchmarks import events
from benchmarks.drain import DESTINATION
from benchmarks.systems.system import FILLER, Drained, Handler, System, timed
from seapost.adapters import asyncpg as adapter
from seapost.runtime import Worker
from seapost.telemetry import logging

LEFT: Final = "select (select count(*) from seapost.delivery_ready) + (select count(*) from seapost.delivery_lease)"


class Seapost(System):
    """Args: driver: the producer's, `psycopg` or `asyncpg`. destinations: of each event, `1` or `2`."""

    def __init__(self, driver: str = "psycopg", destinations: str = "1") -> None:
        logging.configure("error")
        self._driver = driver
        self._outbox = adapter if driver == "asyncpg" else seapost
        self._kind = events.MeasuredTwice if destinations == "2" else events.Measured
        self._handler = Handler()
        self._dsn = ""
        self._producer: Any = None
        self._watcher: Any = None
        self.settings = f"defaults; producer on {driver}"

    @override
    def versions(self) -> dict[str, str]:
        return {name: version(name) for name in ("seapost", self._driver)}

    @override
    async def setup(self, dsn: str, *, install: bool) -> None:
        self._dsn = dsn
        if install:
            await asyncio.to_thread(events.install, dsn)
        self._watcher = await cast("Any", asyncpg).connect(dsn)
        if self._driver == "asyncpg":
            self._producer = await cast("Any", asyncpg).connect(dsn)
        else:
            self._producer = await psycopg.AsyncConnection.connect(dsn, autocommit=True)

    @override
    async def append(self, count: int, batch: int) -> float:
        return await timed(count, batch, self._commit)

    @override
    async def drain(self, count: int) -> Drained:
        async with self._worker():
            await self._handler.until(count)
            return await self._handler.drained(lambda: self._watcher.fetchval(LEFT))

    @override
    async def latency(self, count: int, per_second: float) -> list[float]:
        async with self._worker():
            return await self._handler.paced(count, per_second, self._commit)

    @override
    async def close(self) -> None:
        await self._producer.close()
        await self._watcher.close()

    async def _commit(self, numbers: Sequence[int]) -> None:
        made = [self._kind(number=number, filler=FILLER) for number in numbers]
        async with self._producer.transaction():
            if len(made) == 1:
                await self._outbox.append_async(self._producer, made[0], key=numbers[0], revision=1)
            else:
                prepared = [seapost.prepare(event, key=event.number, revision=1) for event in made]
                await self._outbox.append_many_async(self._producer, prepared)

    def _worker(self) -> Worker:
        self._handler.reset()
        inbox = seapost.Inbox(DESTINATION)

        @inbox.consumer(events.Measured)
        async def handle(_transaction: psycopg.AsyncConnection[Any], event: events.Measured) -> None:
            self._handler.value({"number": event.number})

        return Worker(inbox, dsn=self._dsn)
