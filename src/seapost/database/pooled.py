"""Runs the statements of a connection through a pooler with parameters that end with their transaction.

A pooler may hand the server connection to another client after any transaction, so nothing is set for the session.
"""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from psycopg import AsyncCursor, BaseConnection, Cursor, sql
from psycopg.errors import ActiveSqlTransaction
from psycopg.pq import TransactionStatus

_RESTRICTING: Final = ("role", "transaction_read_only")


@dataclass(frozen=True, slots=True)
class TransactionSetup:
    """The `SET LOCAL` statements that start each transaction, and the lower-case names of their parameters."""

    statements: tuple[bytes, ...]
    names: tuple[str, ...]

    @classmethod
    def of(cls, values: Mapping[str, str]) -> TransactionSetup:
        """Set these values. `search_path` is SQL, because it is a list."""
        statements = (
            sql.SQL("set local {} = {}").format(
                sql.Identifier(name),
                sql.SQL(value) if name == "search_path" else value,  # pyright: ignore[reportArgumentType]
            )
            for name, value in values.items()
        )
        return cls(tuple(one.as_bytes() for one in statements), tuple(name.lower() for name in values))

    def scripts(self, connection: BaseConnection[Any]) -> tuple[bytes, ...]:
        """The statements as one script, except in pipeline mode, which accepts none."""
        return self.statements if connection.pgconn.pipeline_status else (b"; ".join(self.statements),)

    @property
    def is_optional(self) -> bool:
        """Whether a statement that cannot run in a transaction, such as CREATE DATABASE, may run without it."""
        return not any(name in self.names for name in _RESTRICTING)


def setup_of(connection: object) -> TransactionSetup | None:
    """The setup of one of our connections through a pooler; None for every other connection."""
    return getattr(connection, "transaction_setup", None)


def _pending(connection: Any) -> TransactionSetup | None:  # noqa: ANN401 - either kind of connection
    return setup_of(connection) if connection.pgconn.transaction_status == TransactionStatus.IDLE else None


class PooledCursor(Cursor[Any]):
    """Runs the connection's setup before a statement that starts a transaction."""

    __slots__ = ()

    def execute(self, *args: Any, **kwargs: Any) -> Any:  # noqa: ANN401 - psycopg's overloads
        """See `psycopg.Cursor.execute`."""
        return self._configured(lambda: Cursor.execute(self, *args, **kwargs))

    def executemany(self, *args: Any, **kwargs: Any) -> None:
        """See `psycopg.Cursor.executemany`."""
        self._configured(lambda: Cursor.executemany(self, *args, **kwargs))

    def _configured[ResultT](self, run: Callable[[], ResultT]) -> ResultT:
        connection = self.connection
        if (setup := _pending(connection)) is None:
            return run()
        if not connection.autocommit:
            for script in setup.scripts(connection):
                Cursor(connection).execute(script)
            return run()
        try:
            with connection.transaction():
                return run()
        except ActiveSqlTransaction:
            if not setup.is_optional:
                raise
        return run()


class AsyncPooledCursor(AsyncCursor[Any]):
    """The asynchronous form of `PooledCursor`."""

    __slots__ = ()

    async def execute(self, *args: Any, **kwargs: Any) -> Any:  # noqa: ANN401 - psycopg's overloads
        """See `psycopg.AsyncCursor.execute`."""
        return await self._configured(lambda: AsyncCursor.execute(self, *args, **kwargs))

    async def executemany(self, *args: Any, **kwargs: Any) -> None:
        """See `psycopg.AsyncCursor.executemany`."""
        await self._configured(lambda: AsyncCursor.executemany(self, *args, **kwargs))

    async def _configured[ResultT](self, run: Callable[[], Awaitable[ResultT]]) -> ResultT:
        connection = self.connection
        if (setup := _pending(connection)) is None:
            return await run()
        if not connection.autocommit:
            for script in setup.scripts(connection):
                await AsyncCursor(connection).execute(script)
            return await run()
        try:
            async with connection.transaction():
                return await run()
        except ActiveSqlTransaction:
            if not setup.is_optional:
                raise
        return await run()
