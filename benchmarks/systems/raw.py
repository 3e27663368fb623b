"""The raw limit: one table, one index, update and delete; no facts, no receipts, no fence, nobody checks anything."""

import time
from collections.abc import Sequence
from typing import Any, Final, override

import psycopg

from benchmarks.systems.system import Drained, Handler, System, payload_text, timed
from seapost.store.arrays import ByteaArray, Int8Array

CREATE: Final = (
    (
        "create table raw_job (id bigint generated always as identity primary key, state int not null default 0,"
        " body bytea not null)"
    ),
    "create index on raw_job (state, id)",
)
CLAIM: Final = (
    "update raw_job set state = 1 where id = any(array(select id from raw_job where state = 0 order by id"
    " limit %s for update skip locked)) returning id, body"
)


class Raw(System):
    """Args: batch: rows per claim."""

    def __init__(self, batch: str = "100") -> None:
        self._batch = int(batch)
        self._handler = Handler()
        self._connection: psycopg.AsyncConnection[Any] | None = None
        self.settings = f"plain SQL, binary parameters, batch {batch}"

    @override
    def versions(self) -> dict[str, str]:
        return {"psycopg": psycopg.__version__}

    @property
    def _session(self) -> psycopg.AsyncConnection[Any]:
        assert self._connection is not None  # noqa: S101 - `setup` comes first
        return self._connection

    @override
    async def setup(self, dsn: str, *, install: bool) -> None:
        self._connection = await psycopg.AsyncConnection.connect(dsn, autocommit=True)
        if install:
            for statement in CREATE:
                await self._connection.execute(statement)

    @override
    async def append(self, count: int, batch: int) -> float:
        return await timed(count, batch, self._commit)

    async def _commit(self, numbers: Sequence[int]) -> None:
        bodies = ByteaArray(payload_text(number).encode() for number in numbers)
        async with self._session.transaction():
            await self._session.execute("insert into raw_job (body) select unnest(%b::bytea[])", (bodies,))

    @override
    async def drain(self, count: int) -> Drained:
        self._handler.reset()
        while self._handler.handled < count and await self._round():
            pass
        return Drained(self._handler.handled, self._handler.first, self._handler.last)

    async def _round(self) -> int:
        cursor = await self._session.execute(CLAIM, (self._batch,), binary=True)
        rows = await cursor.fetchall()
        if rows:
            for _, body in rows:
                self._handler.value({"number": len(body)})
            await self._session.execute("delete from raw_job where id = any(%b)", (Int8Array(row[0] for row in rows),))
            self._handler.last = time.monotonic()
        return len(rows)

    @override
    async def latency(self, count: int, per_second: float) -> list[float]:
        message = "the raw limit has nobody to wake"
        raise NotImplementedError(message)

    @override
    async def close(self) -> None:
        await self._session.close()
