"""The database connection under a handler's transaction, and the transactions on the inbox's own psycopg pools.

Whatever library a handler uses, the inbox needs the driver's connection: to write receipts, to see which statements the
handler sends, and to end the session after a timeout. A `Link` holds that connection for one transaction. An adapter,
which opens transactions with another library, makes its own (`drivers.py`). Without one, `open_transaction` does.

For example, a handler hangs while it holds row locks. Its thread cannot be stopped, so the event loop calls
`interrupt`. That cancels the running statement and shuts the socket, so the server rolls back and frees the locks.

Three collaborators appear here:

- The *guard* sends the inbox's own statements before and after the handlers, which keep them from committing
  (`transactions/guard.py`).
- The *monitor* notes whether the handlers' statements changed more than rows. It sets `discard` if the connection must
  not be reused, as after `LISTEN` (`database/statement_monitor.py`).
- A connection's *exchange* saves round trips: it sends BEGIN together with the guard's first statement, and COMMIT with
  its last (`database/exchange.py`).
"""

import asyncio
import socket
from collections.abc import AsyncGenerator, Awaitable, Callable, Generator
from contextlib import ExitStack, asynccontextmanager, closing, contextmanager, suppress
from dataclasses import dataclass, field
from threading import Lock
from typing import Any, Final, LiteralString, NoReturn, cast

import psycopg
from psycopg import AsyncConnection, Connection, IsolationLevel
from psycopg.pq import TransactionStatus

from seapost.database.checkout import has_input
from seapost.database.durability import confirmed_commit
from seapost.database.exchange import Exchange
from seapost.database.pool import AsyncPool, SyncPool
from seapost.database.sessions import SessionState, with_parameters
from seapost.database.statement_monitor import ChangeScope, StatementMonitor
from seapost.inbox.failures import TransactionLost
from seapost.model.errors import InvalidSetting
from seapost.store.handler_transaction import AnyConnection

CANCEL_SECONDS: Final = 1.0
OWN_STATEMENT_SECONDS: Final = 20.0

_SET_ISOLATION: Final[dict[IsolationLevel | None, LiteralString]] = {
    IsolationLevel.REPEATABLE_READ: "set transaction isolation level repeatable read",
    IsolationLevel.SERIALIZABLE: "set transaction isolation level serializable",
}
_OPEN: Final = int(TransactionStatus.INTRANS)
_ACTIVE: Final = int(TransactionStatus.ACTIVE)


@dataclass(slots=True)
class Link:
    """What the inbox needs to guard, observe and interrupt one open transaction.

    Attributes:
        connection: psycopg's or asyncpg's.
        evict: frees the connection's slot in its pool, in case its handler never returns.
        is_pipelined: the guard sends BEGIN with its first statement, and may send COMMIT with its last.
        is_committed: the server has committed; the library may still be running commit callbacks.
        closing: the task that closes an interrupted asyncpg connection.
    """

    connection: AnyConnection
    monitor: StatementMonitor = field(default_factory=StatementMonitor)
    evict: Callable[[], Awaitable[None]] | None = None
    is_pipelined: bool = False
    is_committed: bool = False
    closing: asyncio.Task[None] | None = None
    _is_released: bool = False
    _lock: Lock = field(default_factory=Lock)

    @property
    def is_executing(self) -> bool:
        """Whether a statement is known to be running; asyncpg does not say."""
        connection = self.connection
        return isinstance(connection, Connection | AsyncConnection) and connection.pgconn.transaction_status == _ACTIVE

    @property
    def is_interrupted(self) -> bool:
        """Whether `interrupt` has ended the session. Ask before `release`."""
        return self._is_released

    @property
    def may_commit(self) -> bool:
        """Whether COMMIT may be sent together with the receipt.

        Not if the socket has unread input, which may say that the server has ended the session. If COMMIT were sent
        then, its failure would leave it unclear whether the transaction committed.
        """
        return self.is_pipelined and not has_input(cast("Any", self.connection))

    @contextmanager
    def committing(self) -> Generator[Callable[..., None]]:
        """Surround a library's commit. Register the yielded function as the first of its commit callbacks."""
        with ExitStack() as confirmation:
            confirmation.enter_context(confirmed_commit(cast("Any", self.connection)))

            def committed(*_arguments: object) -> None:
                confirmation.close()  # raises if no synchronous standby has the commit
                self.is_committed = True

            yield committed

    def release(self) -> bool:
        """Call before the connection returns to its pool. Returns whether it may be used again."""
        with self._lock:
            was_interrupted, self._is_released = self._is_released, True
            self.evict = None  # it refers to this link, and only the garbage collector would free the cycle
        return not (was_interrupted or self.monitor.discard)

    async def interrupt(self) -> None:
        """End the server session, so that the transaction releases its locks whatever its handler is doing."""
        with self._lock:
            if self._is_released:
                return
            self._is_released, evict = True, self.evict
        connection: Any = self.connection
        with suppress(Exception):  # the connection may be closed already
            if isinstance(self.connection, Connection | AsyncConnection):
                await _disconnect(self.connection)
            else:
                self.closing = asyncio.create_task(connection.close(timeout=CANCEL_SECONDS))
                await self.closing
        if evict is not None:
            with suppress(Exception):
                await evict()

    async def wait_closed(self) -> None:
        """Call before terminating an asyncpg connection, which would drop the cancel request of `interrupt`.

        The statement fails before the request is confirmed, and PgBouncer 1.18 crashes if a client drops it then.
        """
        if self.closing is not None:
            await asyncio.wait([self.closing])


class _LinkMissing(InvalidSetting):
    advice = (
        "transactions: each transaction that the adapter opens must have the attribute `link`. Set it to "
        "seapost.inbox.link.Link(connection), with the transaction's psycopg or asyncpg connection."
    )


def required_link(opened: object) -> Link:
    """The link of a transaction that an adapter has opened. Raises InvalidSetting if it has none."""
    if not isinstance(link := getattr(opened, "link", None), Link):
        raise _LinkMissing(_LinkMissing.advice)
    return link


async def begun(connection: Any, begin: Awaitable[object]) -> None:  # noqa: ANN401 - asyncpg's
    """Await asyncpg's BEGIN with a timeout.

    No `Link` exists yet to interrupt it, and the pool would wait indefinitely.
    """
    timer = asyncio.get_running_loop().call_later(OWN_STATEMENT_SECONDS, connection.terminate)
    try:
        await begin
    except asyncio.CancelledError:
        connection.terminate()
        raise
    finally:
        timer.cancel()


async def _disconnect(connection: Connection[Any] | AsyncConnection[Any]) -> None:
    """Cancel first: a backend that is running a statement does not notice a closed socket."""
    with closing(socket.SocketType(fileno=socket.dup(connection.pgconn.socket))) as duplicate:
        with suppress(psycopg.Error):
            if connection.pgconn.transaction_status == TransactionStatus.ACTIVE:
                if isinstance(connection, Connection):
                    await asyncio.to_thread(connection.cancel_safe, timeout=CANCEL_SECONDS)
                else:
                    await connection.cancel_safe(timeout=CANCEL_SECONDS)
        duplicate.shutdown(socket.SHUT_RDWR)


class PsycopgTransaction:
    """An open transaction whose handlers get the psycopg connection itself."""

    def __init__(self, connection: Connection[Any] | AsyncConnection[Any], link: Link) -> None:
        self.handed = connection
        self.link = link
        self._factories = (connection.row_factory, connection.cursor_factory)

    def flush(self) -> None:
        """Check the state in which the handler has left the connection. psycopg has no buffered writes to send.

        An aborted transaction must raise, because its COMMIT would roll back without an error. If the handler has
        replaced a factory, the next event must not share this transaction.
        """
        connection = self.handed
        if connection.pgconn.transaction_status != _OPEN:
            raise TransactionLost
        if (connection.row_factory, connection.cursor_factory) != self._factories:
            self.link.monitor.widen(ChangeScope.TRANSACTION)


@contextmanager
def open_transaction(
    pool: SyncPool, *, inherit_isolation: bool, is_guarded: bool = False
) -> Generator[PsycopgTransaction]:
    """A transaction on a pooled connection; raises unless the commit is certain.

    Args:
        inherit_isolation: use the default isolation level of the database or role instead of the pool's.
        is_guarded: a `Guard` sends the first statement, which BEGIN can then accompany.
    """
    connection, once = pool.getconn(), Lock()

    def put_back() -> None:
        if once.acquire(blocking=False):
            if not link.release():
                is_locked = connection.lock.acquire(timeout=CANCEL_SECONDS)  # the handler's thread may be in libpq
                connection.close()
                if is_locked:
                    connection.lock.release()
            pool.putconn(connection)

    link = Link(connection, evict=lambda: asyncio.to_thread(put_back))
    statement = _set_isolation(connection) if inherit_isolation else None
    try:
        if is_guarded and statement is None and (exchange := getattr(connection, "exchange", None)):
            try:
                with _left_to_guard(link, exchange):
                    yield PsycopgTransaction(connection, link)
            except BaseException:
                with suppress(psycopg.Error):
                    connection.rollback()
                raise
            if not exchange.is_committed:
                connection.commit()
            return
        with connection.transaction() as block, link.monitor.attached(connection):
            if statement is not None:
                connection.execute(statement, prepare=False)
            yield PsycopgTransaction(connection, link)
        require_committed(block)
    finally:
        put_back()


@asynccontextmanager
async def open_transaction_async(pool: AsyncPool, *, is_guarded: bool = False) -> AsyncGenerator[PsycopgTransaction]:
    """The same as `open_transaction`, on an asynchronous pool."""
    connection, once = await pool.getconn(), Lock()

    async def put_back() -> None:
        if once.acquire(blocking=False):
            if not link.release():
                await connection.close()
            await pool.putconn(connection)

    async def evict() -> None:
        async with asyncio.timeout(CANCEL_SECONDS), connection.lock:  # no statement is waiting on the socket
            await connection.close()
        await put_back()

    link = Link(connection, evict=evict)
    statement = _set_isolation(connection)
    try:
        if is_guarded and statement is None and (exchange := getattr(connection, "exchange", None)):
            try:
                with _left_to_guard(link, exchange):
                    yield PsycopgTransaction(connection, link)
            except BaseException:
                with suppress(psycopg.Error):
                    await connection.rollback()
                raise
            if not exchange.is_committed:
                await connection.commit()
            return
        async with connection.transaction() as block:
            if statement is not None:
                await connection.execute(statement, prepare=False)
            with link.monitor.attached(connection):
                yield PsycopgTransaction(connection, link)
        require_committed(block)
    finally:
        await put_back()


@asynccontextmanager
async def one_statement(pool: AsyncPool) -> AsyncGenerator[AsyncConnection[Any]]:
    """A pooled connection for a statement that is its own transaction; raises unless the commit is certain."""
    async with pool.connection() as connection:
        autocommit = connection.autocommit
        await connection.set_autocommit(True)
        try:
            async with with_parameters(connection) as block:
                yield connection
            if isinstance(block, psycopg.AsyncTransaction):
                require_committed(block)
        finally:
            try:
                await connection.set_autocommit(autocommit)
            except psycopg.Error:  # it is broken or busy
                await connection.close()


@contextmanager
def _left_to_guard(link: Link, exchange: Exchange) -> Generator[None]:
    """Replace psycopg's transaction block, which would spend a round trip on BEGIN and another on COMMIT.

    The guard sends both instead. Like that block, this forbids `commit()` and `rollback()`. Unless the handlers only
    changed rows and succeeded, the exchange forgets its prepared statements.
    """
    connection: Any = link.connection
    exchange.begins, exchange.is_committed, link.is_pipelined = True, False, True
    connection.commit = connection.rollback = _refuse_end
    changed_only_rows = False
    try:
        with link.monitor.attached(connection):
            yield
        if not (exchange.is_committed or connection.pgconn.transaction_status == _OPEN):
            raise TransactionLost
        changed_only_rows = link.monitor.scope <= ChangeScope.DATA
    finally:
        del connection.commit, connection.rollback
        exchange.begins = False
        if not changed_only_rows:  # there may be a rollback, if only to a savepoint
            exchange.prepared.clear()


def _refuse_end() -> NoReturn:
    raise psycopg.ProgrammingError("commit() and rollback() are forbidden in a handler: return, or raise an exception.")


def _set_isolation(connection: object) -> LiteralString | None:
    return _SET_ISOLATION.get(connection.default_isolation) if isinstance(connection, SessionState) else None


def require_committed(block: psycopg.Transaction | psycopg.AsyncTransaction) -> None:
    """Leaving a transaction block on a broken connection raises nothing, so its status must be checked."""
    if block.status is not block.Status.COMMITTED:
        raise TransactionLost
