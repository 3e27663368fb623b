"""Opens configured connections, on the writable host where the connection string names several."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable, Generator
from contextlib import AbstractAsyncContextManager, asynccontextmanager, contextmanager, nullcontext, suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

import psycopg
from psycopg import AsyncConnection, AsyncTransaction, IsolationLevel, Transaction, conninfo, sql
from psycopg.pq import TransactionStatus

from seapost.database import parameters
from seapost.database.cancellation import abort_on_cancel
from seapost.database.durability import AsyncDurableConnection, DurableConnection
from seapost.database.exchange import Exchange
from seapost.database.logins import current_login, current_login_async
from seapost.database.parameters import NO_TIMEOUTS, RoleTimeouts
from seapost.database.pooled import AsyncPooledCursor, PooledCursor, TransactionSetup
from seapost.database.quick_replies import QuickReplies
from seapost.model.errors import InvalidSetting

if TYPE_CHECKING:
    from seapost.database.slots import Slots

PREPARE_THRESHOLD: Final = 5
_STRICTER: Final = {"repeatable read": IsolationLevel.REPEATABLE_READ, "serializable": IsolationLevel.SERIALIZABLE}
_PROBE: Final = """
set transaction isolation level read committed; set local statement_timeout = 0;
select pg_catalog.pg_backend_pid(), pg_catalog.current_setting('default_transaction_isolation'),
    case when pg_catalog.pg_backend_pid() <> {} then pg_catalog.set_config('application_name', null, false) end"""
"""A pooler reveals itself by announcing another process ID than that of the server's session. It has also passed our
name to that session, where the next client without a name would inherit it."""


def refuse_role(role: str | None) -> None:
    """Raise InvalidSetting if a role is set behind a pooler, where each transaction may use another server session."""
    if role is not None:
        raise InvalidSetting(
            f"Cannot set the role {role} behind a connection pooler; log in as a member of it, or make it the login "
            f"role's default: alter role … set role = {role}."
        )


@dataclass(frozen=True, slots=True)
class SessionOptions:
    """How a connection is configured.

    Attributes:
        behind_pooler: leave the timeouts, time zone and JIT to the login role, which saves round trips through a
            pooler. Every pooler is detected without it; nothing is then prepared or set beyond a transaction.
        pin_search_path: False where application SQL runs on the connection.
        check_process: called with the announced and the actual backend process id before anything is set.
        setup_seconds: how long `connect_async` waits for a server that accepted the connection; then TimeoutError.
        read_only: refuse writes.
    """

    timeouts: RoleTimeouts = NO_TIMEOUTS
    role: str | None = None
    behind_pooler: bool = False
    pin_search_path: bool = True
    check_process: Callable[[int, int], None] | None = None
    setup_seconds: float | None = None
    read_only: bool = False

    def __post_init__(self) -> None:
        if self.behind_pooler:
            refuse_role(self.role)


_DEFAULT: Final = SessionOptions()


class SessionState:
    """What both connection classes add to psycopg's.

    Attributes:
        is_pooled: a pooler was declared or detected.
        transaction_setup: behind a pooler, what each transaction starts with.
        default_isolation: the login's own default, which application code may rely on; None for read committed.
        slots: those of the connection's pool.
        exchange: None behind a pooler, and with a libpq before version 17.
    """

    opened_at: float = 0.0
    is_pooled: bool = False
    transaction_setup: TransactionSetup | None = None
    default_isolation: IsolationLevel | None = None
    slots: Slots | None = None
    exchange: Exchange | None = None


class Session(DurableConnection, SessionState):
    """A connection made by `connect`."""

    @contextmanager
    def transaction(self, savepoint_name: str | None = None, force_rollback: bool = False) -> Generator[Transaction]:  # noqa: FBT001, FBT002 - psycopg's signature
        """A transaction block that starts with `transaction_setup`."""
        is_outermost = self.pgconn.transaction_status == TransactionStatus.IDLE
        with super().transaction(savepoint_name, force_rollback) as block:
            if is_outermost and self.transaction_setup is not None:
                for script in self.transaction_setup.scripts(self):
                    self.execute(script)
            yield block

    def close(self) -> None:
        """Release the slot and close the connection."""
        if self.slots is not None:
            self.slots.remove(self)
        super().close()


class AsyncSession(AsyncDurableConnection, QuickReplies, SessionState):
    """A connection made by `connect_async`."""

    @asynccontextmanager
    async def transaction(
        self,
        savepoint_name: str | None = None,
        force_rollback: bool = False,  # noqa: FBT001, FBT002 - psycopg's signature
    ) -> AsyncGenerator[AsyncTransaction]:
        """A transaction block that starts with `transaction_setup`."""
        is_outermost = self.pgconn.transaction_status == TransactionStatus.IDLE
        async with super().transaction(savepoint_name, force_rollback) as block:
            if is_outermost and self.transaction_setup is not None:
                for script in self.transaction_setup.scripts(self):
                    await self.execute(script)
            yield block

    async def close(self) -> None:
        """Release the slot and close the connection."""
        if self.slots is not None:
            self.slots.remove(self)
        await super().close()


def with_parameters(connection: AsyncConnection[Any]) -> AbstractAsyncContextManager[object]:
    """Surrounds an autocommit statement: a transaction block if parameters must be set in one, otherwise nothing."""
    is_needed = isinstance(connection, AsyncSession) and connection.transaction_setup is not None
    return connection.transaction() if is_needed else nullcontext()


def connect(dsn: str, options: SessionOptions = _DEFAULT, *, autocommit: bool = False) -> Session:
    """Open a configured connection. It is read-only only if no host of `dsn` accepts writes, or `dsn` asks for that."""
    dsn = current_login(dsn)
    first = _open(dsn, options, autocommit=autocommit)
    for other in _other_hosts(first, dsn):
        with suppress(psycopg.OperationalError):
            better = _open(other, options, autocommit=autocommit)
            first.close()
            return better
    return first


async def connect_async(dsn: str, options: SessionOptions = _DEFAULT, *, autocommit: bool = False) -> AsyncSession:
    """The asynchronous form of `connect`."""
    dsn = await current_login_async(dsn)
    chosen, first = None, await _open_async(dsn, options, autocommit=autocommit)
    try:
        for other in _other_hosts(first, dsn):
            with suppress(psycopg.OperationalError):
                return await _open_async(other, options, autocommit=autocommit)
        chosen = first
        return chosen
    finally:
        if chosen is None:
            await first.close()


def _other_hosts(connection: Session | AsyncSession, dsn: str) -> list[str]:
    """Connection strings that may find a writable host, if this one is not.

    A frozen primary is still better than a standby: its reads are current, and writes will resume there.
    """
    if connection.is_pooled or not parameters.is_read_only(connection) or "target_session_attrs" in dsn:
        return []
    targets = ("read-write", "primary") if parameters.is_standby(connection) else ("read-write",)
    return [conninfo.make_conninfo(dsn, target_session_attrs=target) for target in targets]


def _open(dsn: str, options: SessionOptions, *, autocommit: bool) -> Session:
    session = Session.connect(dsn, autocommit=True, prepare_threshold=None, client_encoding="UTF8")
    try:
        _probed(session, options, session.execute(_probe(session)))
        if session.is_pooled:
            session.isolation_level = IsolationLevel.READ_COMMITTED
            with session.transaction():
                defaults = dict(session.execute(parameters.READ_DEFAULTS).fetchall())
            for script in _pooled_setup(session, options, defaults):
                session.execute(script)
            session.cursor_factory = PooledCursor
        else:
            session.execute(_direct_setup(session, options), prepare=False)
        session.autocommit = autocommit
    except BaseException:
        session.close()
        raise
    return session


async def _open_async(dsn: str, options: SessionOptions, *, autocommit: bool) -> AsyncSession:
    session = await AsyncSession.connect(dsn, autocommit=True, prepare_threshold=None, client_encoding="UTF8")

    async def configure() -> None:
        _probed(session, options, await session.execute(_probe(session)))
        if session.is_pooled:
            await session.set_isolation_level(IsolationLevel.READ_COMMITTED)
            async with session.transaction():
                defaults = dict(await (await session.execute(parameters.READ_DEFAULTS)).fetchall())
            for script in _pooled_setup(session, options, defaults):
                await session.execute(script)
            session.cursor_factory = AsyncPooledCursor
        else:
            await session.execute(_direct_setup(session, options), prepare=False)
        await session.set_autocommit(autocommit)

    try:
        async with asyncio.timeout(options.setup_seconds):
            await abort_on_cancel(session, configure())
    except BaseException:
        await session.close()
        raise
    return session


def _probe(session: Session | AsyncSession) -> sql.Composed:
    return sql.SQL(_PROBE).format(session.info.backend_pid)


def _probed(
    session: Session | AsyncSession, options: SessionOptions, cursor: psycopg.Cursor | psycopg.AsyncCursor
) -> None:
    """Evaluate the result of `_PROBE`."""
    while cursor.nextset():
        pass
    assert cursor.pgresult is not None  # noqa: S101 - the script ends with a query
    process_id, isolation = (bytes(cursor.pgresult.get_value(0, column) or b"").decode() for column in (0, 1))
    if options.check_process is not None:
        options.check_process(session.info.backend_pid, int(process_id))
    session.is_pooled = options.behind_pooler or session.info.backend_pid != int(process_id)
    if not options.pin_search_path:
        session.default_isolation = _STRICTER.get(isolation)


def _direct_setup(session: Session | AsyncSession, options: SessionOptions) -> sql.Composed:
    """Initialize the client side of a direct session, and return the script for the server side."""
    session.prepare_threshold = PREPARE_THRESHOLD
    if psycopg.capabilities.has_send_close_prepared():
        session.exchange = Exchange(session)
    first, second = parameters.session_setup(
        session.info, options.timeouts, options.role, pin_search_path=options.pin_search_path
    )
    last = sql.SQL("; set default_transaction_read_only = on" if options.read_only else "")
    return sql.SQL("begin; {}; commit; {}{}").format(first, second, last)


def _pooled_setup(
    session: Session | AsyncSession, options: SessionOptions, defaults: dict[str, str]
) -> list[sql.Composed | bytes]:
    """Choose the setup of each transaction, and return the scripts to run once."""
    once, values = parameters.pooler_setup(defaults)
    scripts: list[sql.Composed | bytes] = [] if once is None else [once]
    if not options.behind_pooler:
        values |= parameters.preferred(session.info, options.timeouts)
        values |= {"search_path": parameters.PINNED_SEARCH_PATH} if options.pin_search_path else {}
    values |= {"transaction_read_only": "on"} if options.read_only else {}
    values |= {} if options.role is None else {"role": options.role}
    if values:
        if name := session.info.get_parameters().get("application_name"):
            values |= {"application_name": name}
        session.transaction_setup = TransactionSetup.of(values)
        if options.role is not None:  # refused now, as on a direct connection
            scripts += session.transaction_setup.scripts(session)
    return scripts
