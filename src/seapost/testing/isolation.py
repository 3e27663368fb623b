"""Keeps tests out of the application's own databases."""

import asyncio
import re
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractAsyncContextManager, nullcontext
from datetime import datetime
from typing import Any, Final, Protocol, cast, runtime_checkable

import psycopg

from seapost.inbox.drivers import AsyncTransactions, Transactions
from seapost.inbox.handlers.metadata import stand_in_job
from seapost.inbox.inbox import Inbox
from seapost.inbox.link import required_link
from seapost.model.errors import InvalidSetting
from seapost.runtime.settings import load_settings
from seapost.store import inbox as store
from seapost.store import other_drivers
from seapost.store.calls import call_async
from seapost.testing.databases import TestDatabase, is_temporary

_DATABASE_OF_TRANSACTION: Final = "select datname::text from pg_catalog.pg_stat_activity where xact_start = %s"
_ADVICE: Final = (
    "Point its `transactions` adapter at the test database, as in "
    "`Session.configure(bind=create_engine(seapost_database.url()))` or "
    "`asyncpg.create_pool(seapost_database.url('postgresql'))`."
)
_LOOP_ERROR: Final = re.compile("different (event )?loop|Event loop is closed")
_OTHER_LOOP: Final = (
    "belong to another event loop. Call `run_until_idle_async` in the loop that opened its pool; inside "
    "`with TestClient(app) as client`, that is `client.portal.call(run_until_idle_async, seapost_database, inbox)`."
)


@runtime_checkable
class _Configured(Protocol):
    def database_names(self) -> set[str]: ...


@runtime_checkable
class _Pooled(Protocol):
    def own_connections(self) -> AbstractAsyncContextManager[None]: ...


@runtime_checkable
class _LoopBound(Protocol):
    def needs_another_loop(self) -> bool: ...


def require_this_loop(inbox: Inbox) -> None:
    """Refuse a pool of another event loop without using it: asyncpg can crash when two threads share a connection."""
    if isinstance(inbox.transactions, _LoopBound) and inbox.transactions.needs_another_loop():
        raise InvalidSetting(f"The connections of the inbox {inbox.name} {_OTHER_LOOP}")


def own_connections(inbox: Inbox) -> AbstractAsyncContextManager[None]:
    """In the block, the inbox's engine shares no connection with other event loops, such as that of a `TestClient`."""
    adapter = inbox.transactions
    return adapter.own_connections() if isinstance(adapter, _Pooled) else nullcontext()


def environment_for(database: TestDatabase) -> dict[str, str]:
    """The variables that replace every database in Seapost's settings by this one."""
    names = ["DATABASE_DSN", "DATABASE_DIRECT_DSN", "CONSUMER_DSN", "CONSUMER_DIRECT_DSN"]
    try:
        settings = load_settings()
    except InvalidSetting:  # the application may load them with other arguments
        pass
    else:
        if settings.is_one_database and settings.database.direct_dsn is settings.consumer.direct_dsn is None:
            del names[1:]  # so that a `dsn` argument still moves the inboxes too
    return {f"SEAPOST_{name}": database.dsn for name in names}


async def require_test_database(inbox: Inbox, databases: Sequence[TestDatabase], *, connects: bool = True) -> None:
    """Raise InvalidSetting unless the inbox's adapter uses one of these databases, or another temporary one.

    A configuration that names another database is refused without connecting. Otherwise an empty transaction of the
    adapter must appear on the test server, which works for every driver and also tells two servers apart. Without
    `connects`, a configuration that names only test databases is enough.
    """
    if (adapter := inbox.transactions) is None:  # its handlers use the pools of the test
        return
    require_this_loop(inbox)
    try:
        with stand_in_job():
            names = adapter.database_names() if isinstance(adapter, _Configured) else set[str]()
        if foreign := {name for name in names if not any(_is_allowed(name, one) for one in databases)}:
            problem = f"uses the database {min(foreign)!r}, which is not a test database"
        elif (names and not connects) or await _appears(adapter, databases):
            return
        else:
            problem = "does not use a test database"
    except Exception as error:
        if _is_of_another_loop(error):
            raise InvalidSetting(f"The connections of the inbox {inbox.name} {_OTHER_LOOP}") from error
        raise InvalidSetting(f"The inbox {inbox.name} cannot query a test database. {_ADVICE}") from error
    raise InvalidSetting(f"The inbox {inbox.name} {problem}. {_ADVICE}")


def _is_of_another_loop(error: BaseException | None) -> bool:
    """The driver's clean-up fails too, so asyncio's own error is somewhere in the context."""
    while error is not None:
        if isinstance(error, RuntimeError) and _LOOP_ERROR.search(str(error)):
            return True
        error = error.__context__
    return False


async def _appears(adapter: Transactions | AsyncTransactions, databases: Sequence[TestDatabase]) -> bool:
    if isinstance(adapter, AsyncTransactions):
        async with adapter.open() as opened:
            return _is_listed(await _started_at(opened), databases)

    def probe() -> bool:
        try:
            with stand_in_job(), adapter.open() as opened:
                return _is_listed(store.committed_at(cast("Any", required_link(opened).connection)), databases)
        finally:
            adapter.retire()

    with ThreadPoolExecutor(1) as thread:  # a new one, because adapters keep a connection per thread
        return await asyncio.get_running_loop().run_in_executor(thread, probe)


async def _started_at(opened: object) -> datetime:
    connection: Any = required_link(opened).connection
    if isinstance(connection, psycopg.AsyncConnection):
        return (await call_async(cast("Any", connection), other_drivers.COMMITTED_AT))[0][0]
    return await other_drivers.committed_at(connection)


def _is_listed(started_at: datetime, databases: Sequence[TestDatabase]) -> bool:
    for database in databases:
        with psycopg.connect(database.dsn, autocommit=True) as connection:
            connection.execute("set role none")  # an assumed role cannot see the other sessions of its login
            if any(
                _is_allowed(name, database) for (name,) in connection.execute(_DATABASE_OF_TRANSACTION, (started_at,))
            ):
                return True
    return False


def _is_allowed(name: str, database: TestDatabase) -> bool:
    return name == database.name or is_temporary(name)
