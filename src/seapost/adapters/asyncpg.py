"""Append events and run inbox handlers on asyncpg connections, pooled or not.

Arguments, results and errors match `seapost.append_async`. Driver errors, such as `asyncpg.SerializationError`,
propagate unchanged.
"""

import asyncio
from collections.abc import AsyncGenerator, Iterable
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass
from typing import Any, Protocol, Unpack, override
from uuid import UUID

from seapost.contracts.envelope import PreparedEvent
from seapost.contracts.events import Event
from seapost.database.durability import confirmed_commit
from seapost.database.statement_monitor import ChangeScope
from seapost.inbox.drivers import AsyncTransactions
from seapost.inbox.failures import TransactionLost
from seapost.inbox.link import Link, begun
from seapost.model.errors import AppendOutsideTransaction, InvalidSetting
from seapost.outbox import route_check
from seapost.outbox.append import EventOptions, Key, Revision, batches_of, prepare
from seapost.outbox.cancel import Cancellation, Replacement, ReplaceOptions, cancellation_of, replacement_of
from seapost.outbox.ingest import MessageId, ingestion_of
from seapost.outbox.spans import appending, appending_one
from seapost.store import other_drivers as store
from seapost.store.other_drivers import AsyncpgConnection


async def append_async(
    connection: AsyncpgConnection,
    event: Event,
    *,
    key: Key | None = None,
    revision: Revision | None = None,
    **options: Unpack[EventOptions],
) -> UUID:
    """Append one event to the connection's open transaction; return its id. Arguments and errors as `seapost.append`.

    Raises:
        AppendOutsideTransaction: no transaction is open; the event would commit alone.
    """
    with appending_one(event):
        prepared = prepare(event, key=key, revision=revision, **options)
        await append_many_async(connection, (prepared,))
    return prepared.event_id


async def append_many_async(connection: AsyncpgConnection, events: Iterable[Event | PreparedEvent]) -> int:
    """Append events, prepared or not, 10,000 to a round trip; return how many were new. See `append_async`."""
    stored = 0
    for batch in batches_of(events):
        with appending(batch.envelopes):
            _require_transaction(connection)
            if batch.envelopes:
                stored += await store.append(connection, batch)
                await _compare_routes(connection)
    return stored


async def ingest_async(
    connection: AsyncpgConnection,
    event: Event,
    *,
    source: str,
    message_id: MessageId,
    compare_content: bool = True,
    key: Key | None = None,
    revision: Revision | None = None,
    **options: Unpack[EventOptions],
) -> UUID | None:
    """`seapost.ingest` in the connection's open transaction."""
    with appending_one(event):
        arguments = ingestion_of(event, source, message_id, key, revision, options, compare_content=compare_content)
        _require_transaction(connection)
        event_id = await store.ingest(connection, arguments)
        await _compare_routes(connection)
        return event_id


async def replace_async(connection: AsyncpgConnection, event: Event, **options: Unpack[ReplaceOptions]) -> Replacement:
    """`seapost.replace` in the connection's open transaction."""
    with appending_one(event):
        event_id, statement = replacement_of(event, options)
        _require_transaction(connection)
        previous = await store.run(connection, statement)
        await _compare_routes(connection)
        return Replacement(event_id, Cancellation(previous))


async def cancel_async(
    connection: AsyncpgConnection, event_id: UUID | None = None, *, name: str | None = None
) -> Cancellation:
    """`seapost.cancel` in the connection's open transaction."""
    statement = cancellation_of(event_id, name)
    _require_transaction(connection)
    return Cancellation(await store.run(connection, statement))


async def _compare_routes(connection: AsyncpgConnection) -> None:
    if route_check.is_due(None):  # asyncpg does not tell a connection's database
        await route_check.compare_async(
            None, lambda query, arguments: connection.fetchval(query.replace("%s", "$1"), *arguments)
        )


def _require_transaction(connection: AsyncpgConnection) -> None:
    if not hasattr(connection, "is_in_transaction"):
        raise InvalidSetting(f"This call takes an asyncpg connection, not {type(connection).__name__}.")
    if not connection.is_in_transaction():
        raise AppendOutsideTransaction(
            "Append and cancel need an open transaction: use `async with connection.transaction():` "
            "around the business change and this call"
        )


def _running_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


class Pool(Protocol):
    """The part of `asyncpg.Pool` that the adapter uses."""

    def acquire(self) -> Any:  # noqa: ANN401 - asyncpg's own context manager
        """Acquire a connection for an `async with` block."""
        ...


@dataclass(frozen=True, slots=True)
class AsyncpgTransaction:
    """An inbox transaction whose handlers receive an asyncpg connection."""

    handed: AsyncpgConnection
    link: Link

    async def flush(self) -> None:
        """Check the transaction's state after a handler; asyncpg buffers no statements."""
        await asyncio.sleep(0)  # asyncpg reports statements through the event loop
        if not self.handed.is_in_transaction():
            raise TransactionLost


class AsyncpgTransactions(AsyncTransactions):
    """Adapter for `Inbox(..., transactions=...)` whose `async def` handlers receive an asyncpg connection.

    Handlers must not commit or roll back. `connection.transaction()` in a handler creates a savepoint.

    Args:
        pool: opened and closed by the caller. Set timeouts in its `server_settings`, so that the server ends the
            transaction of a stalled handler.
    """

    def __init__(self, pool: Pool) -> None:
        self._pool = pool
        self._loop = _running_loop()

    @override
    def shared_pool(self) -> tuple[object, int]:
        """The pool and its limit."""
        return self._pool, getattr(self._pool, "get_max_size", int)()  # a wrapper may lack it

    def needs_another_loop(self) -> bool:
        """For the testing kit: whether the pool is known to belong to an event loop other than the running one."""
        if type(self._pool).__module__ != "asyncpg.pool":  # a wrapper may open its connections on demand
            return False
        running = _running_loop()
        return running is None or self._loop not in {None, running}

    @override
    def open(self) -> AbstractAsyncContextManager[AsyncpgTransaction]:
        """Open a transaction that commits when the block ends, or rolls back if it raises."""
        return self._open()

    @asynccontextmanager
    async def _open(self) -> AsyncGenerator[AsyncpgTransaction]:
        async with self._pool.acquire() as connection:
            link = Link(connection)
            link.monitor.floor = ChangeScope.DATA  # asyncpg does not report COPY or prepared statements

            def observe(record: Any) -> None:  # noqa: ANN401 - asyncpg's LoggedQuery
                link.monitor.observe(record.query)

            try:
                with confirmed_commit(connection):
                    async with AsyncExitStack() as stack:
                        await begun(connection, stack.enter_async_context(connection.transaction()))
                        connection.add_query_logger(observe)
                        try:
                            yield AsyncpgTransaction(connection, link)
                        finally:
                            with suppress(Exception):
                                connection.remove_query_logger(observe)
            finally:
                if not link.release():
                    await link.wait_closed()
                    with suppress(Exception):  # the pool has taken a lost connection back already
                        connection.terminate()
