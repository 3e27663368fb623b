"""The LISTEN connection: delivers notifications in under two milliseconds, and detects a lost session (F72).

Notifications are only hints; callers also poll. `run` reconnects until it is cancelled.

A session is lost when its socket closes or when a probe, sent every ten seconds, times out. The listener then
reconnects with jittered exponential backoff and calls `on_connected`. Notifications sent in between are lost, so the
caller must then scan for work. Sleep declarations are session-level advisory locks and end with the session.

One connection carries notifications and queries. While it is idle, the event loop watches its socket and reads
notifications as they arrive. A query has exclusive use of the socket, and notifications that arrive with its result go
to the same callback. The connection is always in autocommit mode, because a transaction would delay notifications.
"""

import asyncio
import math
import random
import socket
import time
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from typing import Final

import psycopg
from psycopg import AsyncConnection, Notify, sql

from seapost.database.cancellation import abort_on_cancel, shielded
from seapost.database.parameters import is_read_only
from seapost.database.pool import (
    DEFAULT_TIMEOUTS,
    check_dsn,
    part_dsn,
    redact_dsn,
    refuse_pooler,
)
from seapost.database.sessions import SessionOptions, connect_async
from seapost.database.slots import Slots
from seapost.model.errors import InvalidSetting

CHANNEL: Final = "seapost"

Declaration = Callable[[AsyncConnection, str], Awaitable[bool]]
"""A store function that registers or unregisters a destination's sleeping dispatcher on the given connection."""


@dataclass(frozen=True, slots=True)
class ListenerTimes:
    """The probe and reconnection times, in seconds."""

    probe_every_seconds: float = 10.0
    probe_timeout_seconds: float = 5.0
    backoff_base_seconds: float = 0.1
    backoff_max_seconds: float = 5.0

    def __post_init__(self) -> None:
        if min(self.probe_every_seconds, self.probe_timeout_seconds, self.backoff_base_seconds) <= 0:
            raise InvalidSetting("probe_every_seconds, probe_timeout_seconds and backoff_base_seconds must be above 0.")
        if self.backoff_max_seconds < self.backoff_base_seconds:
            raise InvalidSetting("backoff_max_seconds: must be at least backoff_base_seconds.")

    def backoff_seconds(self, failures: int) -> float:
        """Exponential backoff with full jitter; `failures` counts from 1."""
        ceiling = min(self.backoff_max_seconds, self.backoff_base_seconds * 2 ** min(failures - 1, 30))
        return random.uniform(0, ceiling)


DEFAULT_TIMES: Final = ListenerTimes()


class ChannelListener:
    """Listens on one channel, with a dedicated session.

    Args:
        dsn: a direct connection; notifications do not arrive through a connection pooler.
        on_notify: called in the event loop with each payload; must not block or raise.
        on_connected: called after every successful LISTEN, including the first; the caller should then scan for work.
        declare, withdraw: store functions behind the methods of the same names.
        role: the role to set in the session.

    Run it as a task; `connected`, `age_seconds` and `connections` report its state.
    """

    def __init__(
        self,
        dsn: str,
        *,
        on_notify: Callable[[str], None],
        on_connected: Callable[[], None] | None = None,
        declare: Declaration | None = None,
        withdraw: Declaration | None = None,
        channel: str = CHANNEL,
        part: str = "listener",
        role: str | None = None,
        times: ListenerTimes = DEFAULT_TIMES,
    ) -> None:
        self._dsn = check_dsn(dsn)
        self._on_notify = on_notify
        self._on_connected = on_connected
        self._declare = declare
        self._withdraw = withdraw
        self._channel = channel
        self._part = part
        self._role = role
        self._times = times
        self._session: _Session | None = None
        self._active_at = -math.inf
        self._connections = 0
        self._last_error: str | None = None

    def __repr__(self) -> str:
        return f"Listener({redact_dsn(self._dsn)!r}, channel={self._channel!r}, connected={self.connected})"

    @property
    def connected(self) -> bool:
        """Whether a session is listening, as of the last probe."""
        return self._session is not None

    @property
    def age_seconds(self) -> float:
        """Seconds since the last notification, query result or probe response; infinite before the first."""
        return time.monotonic() - self._active_at

    @property
    def connections(self) -> int:
        """The number of sessions opened; more than 1 means that one was lost."""
        return self._connections

    @property
    def last_error(self) -> str | None:
        """Why the session was last lost or refused, without secrets; None while it is healthy."""
        return self._last_error

    @property
    def process_id(self) -> int | None:
        """The session's backend process ID, or None while disconnected."""
        return None if self._session is None else self._session.process_id

    async def run(self) -> None:
        """Listen until cancelled.

        Raises:
            UnsupportedDatabase: the connection goes through a pooler.
        """
        failures = 0
        while True:
            before = self._connections
            try:
                await self._listen()
            except (OSError, psycopg.Error, TimeoutError) as error:
                self._last_error = f"{type(error).__name__}: {error}".strip()
            failures = 1 if self._connections > before else failures + 1
            await asyncio.sleep(self._times.backoff_seconds(failures))

    async def declare(self, destination: str) -> bool:
        """Register a sleeping dispatcher for `destination`; on False, the caller must claim again instead.

        The registration ends with the session. Returns False while disconnected.
        """
        return await self._call(self._declare, destination)

    async def withdraw(self, destination: str) -> bool:
        """Undo `declare`; return False if the session has no such registration."""
        return await self._call(self._withdraw, destination)

    async def _call(self, query: Declaration | None, destination: str) -> bool:
        if query is None:
            raise InvalidSetting("This listener was created without sleep and wake declarations.")
        session = self._session
        if session is None:
            return False
        running = asyncio.ensure_future(session.execute(lambda connection: query(connection, destination)))
        # Shielded: interrupting the query on cancellation would leave the session's state unknown.
        try:
            return await shielded(running)
        except OSError, psycopg.OperationalError, TimeoutError:
            return False  # the session is lost; `run` detects that too and reconnects

    async def _listen(self) -> None:
        """One session: connect, listen, probe until it fails."""
        async with await self._connect() as connection:
            async with asyncio.timeout(self._times.probe_timeout_seconds):
                await abort_on_cancel(connection, self._open(connection))
            async with _watched(connection, self._notify, self._times.probe_timeout_seconds) as session:
                self._session = session
                self._connections += 1
                self._last_error = None
                self._record_activity()
                if self._on_connected is not None:
                    self._on_connected()
                try:
                    await self._probe(session)
                finally:
                    self._session = None

    async def _connect(self) -> AsyncConnection:
        seconds = self._times.probe_timeout_seconds
        options = SessionOptions(DEFAULT_TIMEOUTS, self._role, check_process=refuse_pooler, setup_seconds=seconds)
        try:
            return await connect_async(part_dsn(self._dsn, self._part), options, autocommit=True)
        except psycopg.OperationalError as error:
            Slots(self._dsn).refused(error)  # at a connection limit, a pool frees a slot for the next attempt
            raise

    async def _open(self, connection: AsyncConnection) -> None:
        connection.prepare_threshold = None
        await connection.execute(sql.SQL("listen {}").format(sql.Identifier(self._channel)))

    async def _probe(self, session: _Session) -> None:
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(self._times.probe_every_seconds):
                    await session.lost.wait()
            if session.lost.is_set():
                raise psycopg.OperationalError("the listening session was closed by the server")
            answer = await session.execute(lambda connection: connection.execute("select 1"))
            if is_read_only(answer.connection):
                raise psycopg.OperationalError("the server is read-only, so no notification can arrive")
            self._record_activity()

    def _notify(self, payload: str) -> None:
        self._record_activity()
        self._on_notify(payload)

    def _record_activity(self) -> None:
        self._active_at = time.monotonic()


class _Session:
    """One connection shared by the loop, which watches its socket, and by queries, one at a time."""

    def __init__(self, connection: AsyncConnection, watched_socket: socket.socket, timeout_seconds: float) -> None:
        self.lost = asyncio.Event()
        self.process_id = connection.info.backend_pid
        self._connection = connection
        self._socket = watched_socket
        self._timeout_seconds = timeout_seconds
        self._lock = asyncio.Lock()
        self._loop = asyncio.get_running_loop()

    def watch(self) -> None:
        """Read pending notifications, then register the socket with the event loop."""
        self._read_notifications()
        if not self.lost.is_set():
            self._loop.add_reader(self._socket, self._read_notifications)

    def unwatch(self) -> None:
        self._loop.remove_reader(self._socket)

    def end(self) -> None:
        """Reject further queries and abort a running one, which would otherwise delay closing the connection."""
        if self._lock.locked():
            self._shut_down()
        self.unwatch()
        self.lost.set()

    async def execute[ResultT](self, query: Callable[[AsyncConnection], Awaitable[ResultT]]) -> ResultT:
        """Run a query with exclusive use of the socket. A timeout ends the session."""
        async with self._lock:
            if self.lost.is_set():
                raise psycopg.OperationalError("the listening session was lost")
            self.unwatch()
            overdue = self._loop.call_later(self._timeout_seconds, self._shut_down)
            try:
                return await query(self._connection)
            finally:
                overdue.cancel()
                if self._connection.closed or self.lost.is_set():
                    self.lost.set()
                else:
                    self.watch()

    def _read_notifications(self) -> None:
        """Read the socket without blocking, and pass notifications to psycopg's handler."""
        pgconn = self._connection.pgconn
        try:
            pgconn.consume_input()
            while (notification := pgconn.notifies()) is not None:
                if pgconn.notify_handler is not None:
                    pgconn.notify_handler(notification)
        except psycopg.OperationalError:
            self._shut_down()

    def _shut_down(self) -> None:
        """Shut the socket down, so that a running query fails at once instead of waiting for a dead peer."""
        self.unwatch()
        self.lost.set()
        with suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)


@asynccontextmanager
async def _watched(
    connection: AsyncConnection, on_notify: Callable[[str], None], timeout_seconds: float
) -> AsyncGenerator[_Session]:
    """Watch the connection's socket through a duplicate descriptor, because psycopg (un)registers its own."""

    def handle(notification: Notify) -> None:
        on_notify(notification.payload)

    connection.add_notify_handler(handle)
    with socket.socket(fileno=_duplicate(connection)) as watched_socket:
        session = _Session(connection, watched_socket, timeout_seconds)
        session.watch()
        try:
            yield session
        finally:
            session.end()
            connection.remove_notify_handler(handle)


def _duplicate(connection: AsyncConnection) -> int:
    return socket.dup(connection.pgconn.socket)  # stays open when psycopg closes its own descriptor
