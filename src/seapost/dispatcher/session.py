"""Borrows a connection for one statement, and classifies database errors by SQLSTATE (F18, F81).

The dispatcher's loops borrow through `Context.session`. They retry a statement whose error `is_transient`, and wait
`backoff_seconds` after a failure.

At shutdown, connections to an unresponsive server are closed before their tasks are cancelled. psycopg would otherwise
send a cancel request for each statement and wait ten seconds for it (F16).
"""

import asyncio
import random
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from typing import Any, Final

import psycopg

from seapost.database.cancellation import abort_connection
from seapost.database.checkout import AsyncPool
from seapost.database.sessions import with_parameters

Pool = AsyncPool
Connection = psycopg.AsyncConnection[Any]

BACKOFF_BASE_SECONDS: Final = 0.05
BACKOFF_MAX_SECONDS: Final = 5.0
BACKOFF_MIN_SECONDS: Final = 0.01
HANG_UP_SECONDS: Final = 0.01

_TRANSIENT: Final = frozenset(
    {
        "40001",  # serialization failure
        "40P01",  # deadlock
        "55P03",  # lock timeout
        "57014",  # statement timeout
        "25006",  # read-only: the server was demoted, and the next connection finds its successor
    }
)
_TRANSIENT_CLASSES: Final = ("08", "53", "57P")


@asynccontextmanager
async def session(pool: Pool, seconds_max: float, in_use: set[Connection]) -> AsyncGenerator[Connection]:
    """A connection in autocommit mode, so that each statement is one transaction and one round trip.

    It is listed in `in_use` during the block.
    """
    async with asyncio.timeout(seconds_max):
        connection = await pool.getconn()
        in_use.add(connection)
        try:
            if not connection.autocommit:
                await connection.set_autocommit(True)
            async with with_parameters(connection):
                yield connection
        finally:
            in_use.discard(connection)
            await pool.putconn(connection)


async def hang_up(in_use: set[Connection], timeout_seconds: float) -> None:
    """Wait `timeout_seconds` for running statements, then close their sockets so that they fail at once."""
    for _ in range(round(timeout_seconds / HANG_UP_SECONDS)):
        if not in_use:
            return
        await asyncio.sleep(HANG_UP_SECONDS)
    for connection in list(in_use):
        abort_connection(connection)
    await asyncio.sleep(HANG_UP_SECONDS)  # lets the waiting statements see the closed sockets


def is_transient(error: BaseException) -> bool:
    """Whether a retry may succeed, as after a lost connection, a deadlock, a timeout or a server restart."""
    if isinstance(error, psycopg.Error):
        code = error.sqlstate
        if code is None:
            return isinstance(error, psycopg.OperationalError | psycopg.InterfaceError)
        return code in _TRANSIENT or code.startswith(_TRANSIENT_CLASSES)
    return isinstance(error, TimeoutError | OSError)


def backoff_seconds(failures: int, rng: random.Random) -> float:
    """Exponential backoff with full jitter, so that processes do not all reconnect at once."""
    ceiling = min(BACKOFF_MAX_SECONDS, BACKOFF_BASE_SECONDS * 2.0 ** min(max(failures, 1) - 1, 30))
    return max(BACKOFF_MIN_SECONDS, rng.uniform(0.0, ceiling))
