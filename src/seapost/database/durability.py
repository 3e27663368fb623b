"""Turns a commit that no synchronous standby has confirmed into an error.

When a query cancel arrives while COMMIT waits for a synchronous standby, PostgreSQL sends a WARNING and reports
success. The transaction is visible on the primary, but a failover can lose it. Here it raises SQLSTATE 08007, an
`OperationalError`, so callers treat it like a connection lost during COMMIT: the outcome is unknown and they retry.

The session needs `client_min_messages` at `warning` or lower; `seapost.durability_barrier()` ensures that for its own
transaction.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, Final, Protocol

from psycopg import AsyncConnection, BaseConnection, Connection
from psycopg.errors import Diagnostic, TransactionResolutionUnknown
from psycopg.rows import TupleRow

if TYPE_CHECKING:
    from psycopg.abc import PQGen


_WAIT_FUNCTION: Final = "SyncRepWaitForLSN"
"""The warning has no SQLSTATE of its own and its text is translated, so it is identified by its source function."""


class AsyncpgNotices(Protocol):
    """The part of an asyncpg connection that reports the server's notices."""

    def add_log_listener(self, callback: Callable[[Any, Any], None], /) -> None:
        """Call `callback` with the connection and each notice."""

    def remove_log_listener(self, callback: Callable[[Any, Any], None], /) -> None:
        """Undo `add_log_listener`."""


class _StandbyWait:
    """Records the warning, because both drivers discard exceptions raised by a notice handler."""

    cancelled: bool = False

    def on_psycopg_notice(self, notice: Diagnostic) -> None:
        self.cancelled |= notice.source_function == _WAIT_FUNCTION

    def on_asyncpg_notice(self, _connection: object, notice: object) -> None:
        self.cancelled |= getattr(notice, "server_source_function", None) == _WAIT_FUNCTION

    def check(self) -> None:
        if self.cancelled:
            self.cancelled = False
            raise TransactionResolutionUnknown(
                "The transaction committed on the primary, but its wait for a synchronous standby was cancelled; "
                "a failover can lose it. Repeat the operation."
            )


class DurableConnection(Connection[TupleRow]):
    """A connection on which an unconfirmed commit raises `TransactionResolutionUnknown`, in autocommit mode too."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._standby_wait = _StandbyWait()
        self.add_notice_handler(self._standby_wait.on_psycopg_notice)

    def wait[ResultT](self, gen: PQGen[ResultT], *args: Any, **kwargs: Any) -> ResultT:
        """Complete one exchange with the server; every statement, commit and pipeline passes through here."""
        try:
            result = super().wait(gen, *args, **kwargs)
        except BaseException:
            self._standby_wait.cancelled = False  # the caller gets an error already; the next one must not inherit it
            raise
        self._standby_wait.check()
        return result


class AsyncDurableConnection(AsyncConnection[TupleRow]):
    """The asynchronous form of `DurableConnection`."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._standby_wait = _StandbyWait()
        self.add_notice_handler(self._standby_wait.on_psycopg_notice)

    async def wait[ResultT](self, gen: PQGen[ResultT], *args: Any, **kwargs: Any) -> ResultT:
        """See `DurableConnection.wait`."""
        try:
            result = await super().wait(gen, *args, **kwargs)
        except BaseException:
            self._standby_wait.cancelled = False
            raise
        self._standby_wait.check()
        return result


@contextmanager
def confirmed_commit(connection: BaseConnection[Any] | AsyncpgNotices) -> Generator[None]:
    """Check the commits of a block, on a psycopg or asyncpg connection opened elsewhere. It may surround awaits.

    Raises:
        TransactionResolutionUnknown: at the end of the block, if a commit's wait for a standby was cancelled.
    """
    wait = _StandbyWait()
    if isinstance(connection, BaseConnection):
        connection.add_notice_handler(wait.on_psycopg_notice)
    else:
        connection.add_log_listener(wait.on_asyncpg_notice)
    try:
        yield
    finally:
        if isinstance(connection, BaseConnection):
            connection.remove_notice_handler(wait.on_psycopg_notice)
        else:
            connection.remove_log_listener(wait.on_asyncpg_notice)
    wait.check()
