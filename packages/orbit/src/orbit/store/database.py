"""The connection pool of an Orbit component, with timeouts and transaction retries after conflicts (LCK-11)."""

import asyncio
import random
from collections.abc import Awaitable, Callable
from types import TracebackType
from typing import Any, Final, LiteralString, Self

import psycopg
from psycopg import AsyncConnection
from psycopg_pool import PoolTimeout

from orbit.model.codes import ErrorCode
from orbit.model.errors import OrbitError
from orbit.model.limits import IDLE_IN_TRANSACTION_SECONDS, LOCK_SECONDS, STATEMENT_SECONDS, TRANSACTION_TRIES
from orbit.store.calls import Row, call
from seapost.internal import AsyncPool, RoleTimeouts, is_unavailable, open_pool

REPEATED_SQLSTATES: Final = frozenset({"40001", "40P01", "55P03"})
"""Serialization failure, deadlock, lock timeout: nothing was written, so the whole transaction may run again."""
BUSY_SQLSTATES: Final = frozenset({"57014", "53300", "53400"})
"""Statement timeout and exhausted limits: nothing was written; the caller may try again later."""
CONNECTION_SECONDS: Final = 5.0
"""Longest wait for a free connection."""
PAUSE_SECONDS: Final = 0.05
"""Longest pause before the first retry; it doubles with each retry."""
READ_ONLY: Final = "the database is read-only"
_TIMEOUTS: Final = RoleTimeouts(STATEMENT_SECONDS, LOCK_SECONDS, IDLE_IN_TRANSACTION_SECONDS)


class Database:
    """A connection pool of one Orbit component; `async with` opens and closes it.

    Every connection is in autocommit mode: one statement is one transaction at READ COMMITTED, whatever the database's
    own default is (JRN-15).
    """

    def __init__(self, dsn: str, *, part: str = "server", size_max: int = 8, role: str | None = None) -> None:
        """Configure the pool.

        Args:
            dsn: a direct connection or a pooler in session mode.
            part: the sessions are called `orbit-<part>` in pg_stat_activity (OPS-03, MIG-08).
            size_max: maximum connections.
            role: role to set on each session, if the login role is only a member of it.
        """
        self._dsn = dsn
        self._part = part
        self._size_max = size_max
        self._role = role
        self._pool: AsyncPool | None = None

    async def __aenter__(self) -> Self:
        pool = open_pool(
            self._dsn,
            part=self._part,
            program="orbit",
            size_max=self._size_max,
            role_timeouts=_TIMEOUTS,
            role=self._role,
            wait_seconds=CONNECTION_SECONDS,
            autocommit=True,
            pin_search_path=True,
        )
        self._pool = await pool.__aenter__()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._pool is not None:
            await self._pool.__aexit__(kind, error, trace)
            self._pool = None

    @property
    def unreachable(self) -> bool:
        """Whether there is no connection and the last attempt to open one failed."""
        return self._pool is not None and self._pool.unreachable

    async def run[ResultT](self, work: Callable[[AsyncConnection[Any]], Awaitable[ResultT]]) -> ResultT:
        """Run `work` on a connection, retrying after a conflict, with three tries in all (LCK-11).

        `work` makes one function call, or several inside `connection.transaction()`. It must have no effect outside the
        database, because it may run more than once.

        Raises:
            OrbitError: the code that a function raised; `SERVICE_BUSY` if every try conflicted, the statement timed out
                or no connection became free; `SERVICE_NOT_READY` if the database is unreachable, in which case the
                transaction may have been committed.
        """
        if self._pool is None:
            raise RuntimeError("The database must be used inside its `async with` block.")
        for attempt in range(1, TRANSACTION_TRIES + 1):
            try:
                async with self._pool.connection() as connection:
                    return await work(connection)
            except PoolTimeout as error:
                raise self._no_connection() from error
            except psycopg.Error as error:
                if error.sqlstate not in REPEATED_SQLSTATES:
                    refused = _refused(error)
                    if refused is None:
                        raise
                    raise refused from error
                if attempt == TRANSACTION_TRIES:
                    raise OrbitError(
                        ErrorCode.SERVICE_BUSY, "the request conflicted with another transaction; try again"
                    ) from error
            await asyncio.sleep(random.uniform(0, PAUSE_SECONDS * 2 ** (attempt - 1)))
        raise AssertionError("unreachable: the last attempt returns or raises")

    async def call(self, query: LiteralString, *arguments: object) -> list[Row]:
        """Run one statement as by `run`, and return its rows."""
        return await self.run(lambda connection: call(connection, query, arguments))

    def _no_connection(self) -> OrbitError:
        """Return SERVICE_BUSY if all connections are in use, or SERVICE_NOT_READY if there are none."""
        if self._pool is not None and self._pool.connector is not None and self._pool.connector.slots.count:
            return OrbitError(ErrorCode.SERVICE_BUSY, "timed out waiting for a database connection; try again")
        return OrbitError(ErrorCode.SERVICE_NOT_READY, "the database cannot be reached")


def _refused(error: psycopg.Error) -> OrbitError | None:
    """Map a transient or availability error of the database to an OrbitError; return None for any other."""
    if error.sqlstate in BUSY_SQLSTATES:
        return OrbitError(ErrorCode.SERVICE_BUSY, "the database timed out; try again")
    if isinstance(error, psycopg.errors.ReadOnlySqlTransaction):
        return OrbitError(ErrorCode.SERVICE_NOT_READY, READ_ONLY)
    if isinstance(error, psycopg.errors.TransactionResolutionUnknown):
        return OrbitError(
            ErrorCode.SERVICE_NOT_READY, "no synchronous standby confirmed the commit; repeat the request"
        )
    if is_unavailable(error):
        return OrbitError(ErrorCode.SERVICE_NOT_READY, "the database cannot be reached")
    return None
