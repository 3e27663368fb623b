"""Opens configured connections, on the writable host where the connection string names several."""

from __future__ import annotations

import asyncio
from contextlib import AbstractAsyncContextManager, asynccontextmanager, contextmanager, nullcontext, suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

import psycopg
from psycopg import AsyncConnection, AsyncTransaction, BaseConnection, IsolationLevel, Transaction, conninfo, sql
from psycopg.pq import TransactionStatus

from seapost.database import parameters
from seapost.database.cancellation import abort_on_cancel
from seapost.database.durability import AsyncDurableConnection, DurableConnection
from seapost.database.parameters import NO_TIMEOUTS, RoleTimeouts
from seapost.model.errors import InvalidSetting

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Callable, Generator

    from seapost.database.slots import Slots

PREPARE_THRESHOLD: Final = 5
_SHOW_ISOLATION: Final = "show default_transaction_isolation"
_STRICTER: Final[dict[object, IsolationLevel]] = {
    ("repeatable read",): IsolationLevel.REPEATABLE_READ,
    ("serializable",): IsolationLevel.SERIALIZABLE,
}
_PROCESS_ID: Final = """
set transaction isolation level read committed; set local statement_timeout = 0; select pg_catalog.pg_backend_pid()"""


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
        behind_pooler: a transaction pooler is in between, so nothing is prepared and no session state is left behind.
        pin_search_path: False where application SQL runs on the connection.
        check_process: called with the announced and the actual backend process id before anything is set.
        setup_seconds: how long `connect_async` waits for a server that accepted the connection; then TimeoutError.
    """

    timeouts: RoleTimeouts = NO_TIMEOUTS
    role: str | None = None
    behind_pooler: bool = False
    pin_search_path: bool = True
    check_process: Callable[[int, int], None] | None = None
    setup_seconds: float | None = None

    def __post_init__(self) -> None:
        if self.behind_pooler:
            refuse_role(self.role)


_DEFAULT: Final = SessionOptions()


class SessionState:
    """What both connection classes add to psycopg's.

    Attributes:
        transaction_setup: behind a pooler, the `SET LOCAL` statements that correct the login's defaults.
        default_isolation: the login's own default, which application code may rely on; None for read committed.
        slots: those of the connection's pool.
    """

    opened_at: float = 0.0
    transaction_setup: sql.Composed | None = None
    default_isolation: IsolationLevel | None = None
    slots: Slots | None = None


class Session(DurableConnection, SessionState):
    """A connection made by `connect`."""

    @contextmanager
    def transaction(self, savepoint_name: str | None = None, force_rollback: bool = False) -> Generator[Transaction]:  # noqa: FBT001, FBT002 - psycopg's signature
        """A transaction block that starts with `transaction_setup`."""
        is_outermost = self.pgconn.transaction_status == TransactionStatus.IDLE
        with super().transaction(savepoint_name, force_rollback) as block:
            if is_outermost and self.transaction_setup is not None:
                _ = self.execute(self.transaction_setup)
            yield block

    def close(self) -> None:
        """Release the slot and close the connection."""
        if self.slots is not None:
            self.slots.remove(self)
        super().close()


class AsyncSession(AsyncDurableConnection, SessionState):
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
                _ = await self.execute(self.transaction_setup)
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
    first = _open(dsn, options, autocommit=autocommit)
    for other in _other_hosts(first, dsn, options):
        with suppress(psycopg.OperationalError):
            better = _open(other, options, autocommit=autocommit)
            first.close()
            return better
    return first


async def connect_async(dsn: str, options: SessionOptions = _DEFAULT, *, autocommit: bool = False) -> AsyncSession:
    """The asynchronous form of `connect`."""
    chosen, first = None, await _open_async(dsn, options, autocommit=autocommit)
    try:
        for other in _other_hosts(first, dsn, options):
            with suppress(psycopg.OperationalError):
                return await _open_async(other, options, autocommit=autocommit)
        chosen = first
        return chosen
    finally:
        if chosen is None:
            await first.close()


def _other_hosts(connection: BaseConnection[Any], dsn: str, options: SessionOptions) -> list[str]:
    """Connection strings that may find a writable host, if this one is not.

    A frozen primary is still better than a standby: its reads are current, and writes will resume there.
    """
    if options.behind_pooler or not parameters.is_read_only(connection) or "target_session_attrs" in dsn:
        return []
    targets = ("read-write", "primary") if parameters.is_standby(connection) else ("read-write",)
    return [conninfo.make_conninfo(dsn, target_session_attrs=target) for target in targets]


def _open(dsn: str, options: SessionOptions, *, autocommit: bool) -> Session:
    session = Session.connect(dsn, autocommit=True, prepare_threshold=None, client_encoding="UTF8")
    try:
        if options.check_process is not None:
            options.check_process(session.info.backend_pid, _last_integer(session.execute(_PROCESS_ID)))
        if not options.pin_search_path:
            session.default_isolation = _STRICTER.get(session.execute(_SHOW_ISOLATION).fetchone())
        if options.behind_pooler:
            session.isolation_level = IsolationLevel.READ_COMMITTED
            with session.transaction():
                defaults = dict(session.execute(parameters.READ_DEFAULTS).fetchall())
        else:
            defaults = None
        for script in _setup(session, options, defaults):
            _ = session.execute(script)
        session.autocommit = autocommit
    except BaseException:
        session.close()
        raise
    return session


async def _open_async(dsn: str, options: SessionOptions, *, autocommit: bool) -> AsyncSession:
    session = await AsyncSession.connect(dsn, autocommit=True, prepare_threshold=None, client_encoding="UTF8")

    async def configure() -> None:
        if options.check_process is not None:
            options.check_process(session.info.backend_pid, _last_integer(await session.execute(_PROCESS_ID)))
        if not options.pin_search_path:
            session.default_isolation = _STRICTER.get(await (await session.execute(_SHOW_ISOLATION)).fetchone())
        if options.behind_pooler:
            await session.set_isolation_level(IsolationLevel.READ_COMMITTED)
            async with session.transaction():
                defaults = dict(await (await session.execute(parameters.READ_DEFAULTS)).fetchall())
        else:
            defaults = None
        for script in _setup(session, options, defaults):
            _ = await session.execute(script)
        await session.set_autocommit(autocommit)

    try:
        async with asyncio.timeout(options.setup_seconds):
            await abort_on_cancel(session, configure())
    except BaseException:
        await session.close()
        raise
    return session


def _last_integer(cursor: psycopg.Cursor | psycopg.AsyncCursor) -> int:
    while cursor.nextset():
        pass
    return -1 if cursor.pgresult is None else int(cursor.pgresult.get_value(0, 0) or -1)


def _setup(
    session: Session | AsyncSession, options: SessionOptions, pooler_defaults: dict[str, str] | None
) -> list[sql.Composed]:
    """Initialize the client side of a session, and return the scripts for the server side."""
    if pooler_defaults is not None:
        once, session.transaction_setup = parameters.pooler_setup(pooler_defaults)
        return [] if once is None else [once]
    session.prepare_threshold = PREPARE_THRESHOLD
    return list(
        parameters.session_setup(session.info, options.timeouts, options.role, pin_search_path=options.pin_search_path)
    )
