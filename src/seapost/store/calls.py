"""One round trip to one SQL function, with SQLSTATEs turned into exceptions.

Queries are `LiteralString`, so no caller can build one from data. Results are binary-format tuples, regardless of the
row factory and cursor class of the application's connection: `ClientCursor`, Django's default, does not support binary
parameters.
"""

from collections.abc import Sequence
from typing import Any, Final, LiteralString, cast

import psycopg
from psycopg import AsyncCursor, Connection, Cursor
from psycopg.pq import TransactionStatus
from psycopg.rows import class_row, tuple_row

from seapost.database.exchange import Exchange, numbered
from seapost.database.pooled import AsyncPooledCursor, PooledCursor, setup_of
from seapost.database.sqlstates import translated, translated_cause
from seapost.database.statement_monitor import announce

Row = tuple[Any, ...]

_IDLE: Final = int(TransactionStatus.IDLE)


def _cursor(connection: psycopg.Connection[Any]) -> Cursor[Row]:
    return (PooledCursor if setup_of(connection) else Cursor)(connection, row_factory=tuple_row)


def call(connection: psycopg.Connection[Any], query: LiteralString, arguments: Sequence[object] = ()) -> list[Row]:
    """Run one statement on a sync connection and return its rows."""
    announce(connection, query)
    with translated():
        return _cursor(connection).execute(query, arguments, binary=True).fetchall()


def send(connection: psycopg.Connection[Any], query: LiteralString, arguments: Sequence[object] = ()) -> None:
    """Run one statement and discard its result; in pipeline mode, return without waiting for it."""
    announce(connection, query)
    with translated():
        _cursor(connection).execute(query, arguments, binary=True)


async def call_async(
    connection: psycopg.AsyncConnection[Any],
    query: LiteralString,
    arguments: Sequence[object] = (),
) -> list[Row]:
    """Run one statement and return its rows. Handlers and tests also lend connections of asyncpg, and blocking ones."""
    lent: Any = connection
    if isinstance(lent, Connection):
        return call(cast("Connection[Any]", lent), query, arguments)
    if not hasattr(lent, "pgconn"):
        with translated_cause():
            return await lent.fetch(numbered(query), *arguments)
    announce(connection, query)
    with translated():
        cursor = (AsyncPooledCursor if setup_of(connection) else AsyncCursor)(connection, row_factory=tuple_row)
        await cursor.execute(query, arguments, binary=True)
        return await cursor.fetchall()


async def call_often(
    connection: psycopg.AsyncConnection[Any], query: LiteralString, arguments: Sequence[object], *, commit: bool = False
) -> list[Row]:
    """Like `call_async`, for a statement that runs for every event. `commit` needs a connection with an `Exchange`."""
    lent: Any = connection
    exchange: Exchange | None = getattr(lent, "exchange", None)
    is_alone = exchange and lent.autocommit and lent.pgconn.transaction_status == _IDLE
    if exchange is None or not (commit or exchange.begins or is_alone):
        return await call_async(connection, query, arguments)
    # Not a statement monitor's replacement, which is for the handler's statements. `type` would see a tracer's proxy.
    wait: Any = connection.__class__.wait
    with translated():
        if isinstance(lent, Connection):
            with lent.lock:
                return wait(lent, exchange.run(query, arguments, commit=commit))
        async with connection.lock:
            return await wait(lent, exchange.run(query, arguments, commit=commit))


async def records_async[RecordT](
    connection: psycopg.AsyncConnection[Any],
    kind: type[RecordT],
    query: LiteralString,
    arguments: Sequence[object] = (),
) -> list[RecordT]:
    """Run one read on an async connection and return its rows as `kind`, whose fields are named like the columns."""
    with translated():
        async with connection.cursor(row_factory=class_row(kind)) as cursor:
            await cursor.execute(query, arguments)
            return await cursor.fetchall()
