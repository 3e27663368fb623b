"""Creates connections and pools with application names, timeouts and UTC, and keeps passwords out of messages.

A pool is created closed and opens when its context is entered, in the process that uses it. So a server that loads
the application and then forks never shares a connection between processes (F79). Using a pool in a process other
than the one that opened it raises an error.
"""

import re
from collections.abc import Mapping
from contextlib import suppress
from types import MappingProxyType
from typing import Final, TypedDict

import psycopg
from psycopg import AsyncConnection, Connection, conninfo
from psycopg_pool import AsyncConnectionPool, ConnectionPool

from seapost.database.checkout import AsyncPool, Connector, SyncPool
from seapost.database.parameters import DEFAULT_TIMEOUTS, NO_TIMEOUTS, TIMEOUT_SECONDS_MAX, RoleTimeouts, session_setup
from seapost.database.sessions import PREPARE_THRESHOLD, SessionOptions, refuse_role
from seapost.database.urls import to_libpq
from seapost.model.errors import InvalidSetting, UnsupportedDatabase

__all__ = [
    "DEFAULT_TIMEOUTS",
    "NO_TIMEOUTS",
    "PREPARE_THRESHOLD",
    "TIMEOUT_SECONDS_MAX",
    "AsyncPool",
    "RoleTimeouts",
    "SyncPool",
    "check_dsn",
    "configure_session",
    "configure_session_async",
    "open_pool",
    "open_sync_pool",
    "part_dsn",
    "redact_dsn",
    "refuse_pooler",
    "refuse_role",
]

NETWORK_LIMITS: Final[Mapping[str, int]] = MappingProxyType(
    {
        "connect_timeout": 10,  # seconds
        "keepalives": 1,
        "keepalives_idle": 15,
        "keepalives_interval": 5,
        "keepalives_count": 3,
        "tcp_user_timeout": 30_000,  # milliseconds
    }
)
IDLE_SECONDS: Final = 15.0
"""A pool above its minimum size closes one unused connection per period."""
CONNECTING_MAX: Final = 8
RECONNECT_SECONDS: Final = 5.0
"""The length of one round of connection attempts, about 1 and then 2 seconds apart. Rounds repeat indefinitely."""
SECRET_PARAMETERS: Final = frozenset({"password", "sslpassword", "passfile", "oauth_client_secret", "scram_client_key"})
_SPLIT_PASSWORD: Final = re.compile(r"\w+://[^/?]*:(/[^?]*@|[^/?]*/[^?]*@[^?]*[/:])")
PART_BYTES_MAX: Final = 40


def part_dsn(dsn: str, part: str, *, program: str = "seapost") -> str:
    """Return the connection string for one component of a program (dispatcher, listener, inbox …).

    The component appears in pg_stat_activity as `<program>-<part>`. TCP keepalives detect a dead peer within about
    half a minute; timeouts set in `dsn` take precedence.

    Raises:
        InvalidSetting: `dsn` cannot be parsed (the error does not quote it), or `part` is not a short printable name.
    """
    if not part or len(part.encode()) > PART_BYTES_MAX or not part.isprintable():
        raise InvalidSetting(f"A connection name must have 1 to {PART_BYTES_MAX} printable bytes, not {part!r}.")
    own = conninfo.conninfo_to_dict(check_dsn(dsn))
    merged = {**NETWORK_LIMITS, **own, "application_name": f"{program}-{part}"}
    return conninfo.make_conninfo("", **merged)


def redact_dsn(dsn: str) -> str:
    """The connection string without its secrets, for logs and messages; never the input itself."""
    try:
        parameters = conninfo.conninfo_to_dict(check_dsn(dsn))
    except InvalidSetting:
        return "(unreadable connection string)"
    hidden = {*SECRET_PARAMETERS}
    if "@" in str(parameters.get("dbname")):  # `login:123/word@host` is also a valid host, port and database
        hidden |= {"host", "port", "dbname"}
    shown = {name: value for name, value in parameters.items() if name not in hidden}
    return conninfo.make_conninfo("", **shown)


def check_dsn(dsn: str) -> str:
    """Return `dsn` in libpq form; raise InvalidSetting, without quoting it, if it cannot be parsed."""
    dsn = to_libpq(dsn)
    with suppress(psycopg.Error, UnicodeError):
        parts = conninfo.conninfo_to_dict(dsn)
        host, port = str(parts.get("host", "")), str(parts.get("port", ""))
        # After an unencoded / or @, libpq reads the rest of a password as these, and its errors quote them.
        if not (_SPLIT_PASSWORD.match(dsn) or re.match(r"[^/]*@", host) or port.strip("0123456789,+ ")):
            return dsn
    raise InvalidSetting(
        "The connection string is invalid; use postgresql://user:password@host:port/database or name=value pairs. "
        "In a URL, percent-encode the user and password: %2F for /, %40 for @ and %25 for %."
    ) from None


def refuse_pooler(startup_process_id: int, actual_process_id: int) -> None:
    """Raise UnsupportedDatabase behind a pooler, which reports a fake backend process ID at connect (F84)."""
    if startup_process_id != actual_process_id:
        raise UnsupportedDatabase(
            "This connection goes through a connection pooler; session locks and LISTEN need a direct connection. "
            "Use the PostgreSQL server's own host and port."
        )


def configure_session(connection: Connection, timeouts: RoleTimeouts, *, role: str | None = None) -> None:
    """Set the required parameters, the timeouts and the role on a session; leaves no transaction open."""
    for script in session_setup(connection.info, timeouts, role):
        connection.execute(script, prepare=False)
        if not connection.autocommit:
            connection.commit()


async def configure_session_async(
    connection: AsyncConnection, timeouts: RoleTimeouts, *, role: str | None = None
) -> None:
    """The asynchronous form of `configure_session`."""
    for script in session_setup(connection.info, timeouts, role):
        await connection.execute(script, prepare=False)
        if not connection.autocommit:
            await connection.commit()


class _PoolArguments(TypedDict):
    conninfo: str
    max_idle: float
    num_workers: int
    name: str
    min_size: int
    max_size: int
    timeout: float
    reconnect_timeout: float
    open: bool


def _pool_arguments(
    dsn: str, part: str, size_min: int, size_max: int, wait_seconds: float, program: str = "seapost"
) -> _PoolArguments:
    if not 0 <= size_min <= size_max or size_max < 1:
        raise InvalidSetting(f"Pool sizes must satisfy 0 <= min <= max and max >= 1, not {size_min} and {size_max}.")
    return _PoolArguments(
        conninfo=part_dsn(dsn, part, program=program),
        max_idle=IDLE_SECONDS,
        num_workers=min(size_max + 1, CONNECTING_MAX),
        name=f"{program}-{part}",
        min_size=size_min,
        max_size=size_max,
        timeout=wait_seconds,
        reconnect_timeout=RECONNECT_SECONDS,
        open=False,
    )


def open_pool(
    dsn: str,
    *,
    part: str,
    size_min: int = 1,
    size_max: int = 4,
    role_timeouts: RoleTimeouts = DEFAULT_TIMEOUTS,
    role: str | None = None,
    behind_pooler: bool = False,
    wait_seconds: float = 30.0,
    program: str = "seapost",
    autocommit: bool = False,
    pin_search_path: bool = False,
) -> AsyncPool:
    """Create an asynchronous pool. Open it with `async with` in the process and event loop that use it (F79).

    Args:
        part: the component name. Connections appear as `<program>-<part>` in pg_stat_activity.
        role: the role to set in each session. The login role must be a member of it.
        role_timeouts: session timeouts. Behind a pooler, set them on the login role with `alter role … set …`.
        behind_pooler: avoid prepared statements, session state and `role`, for a transaction-mode pooler.
        wait_seconds: maximum wait for a free connection before `psycopg_pool.PoolTimeout`.
        program: the prefix of the connection name.
        autocommit: run each statement in its own transaction.
        pin_search_path: restrict `search_path` to the system catalog; for pools that run no application SQL.

    Failed connections are retried with jittered backoff of at most about 2 seconds, so the pool recovers quickly after
    a long outage.
    """
    arguments = _pool_arguments(dsn, part, size_min, size_max, wait_seconds, program)
    connector = Connector(
        dsn, SessionOptions(role_timeouts, role, behind_pooler, pin_search_path), autocommit=autocommit
    )

    async def try_again(pool: AsyncConnectionPool[AsyncConnection]) -> None:
        if not pool.get_stats().get("pool_available"):
            await pool.check()  # callers that are already waiting do not trigger another attempt

    pool = AsyncPool(connection_class=connector.async_class(), reconnect_failed=try_again, **arguments)
    pool.connector = connector
    return pool


def open_sync_pool(
    dsn: str,
    *,
    part: str,
    size_min: int = 1,
    size_max: int = 4,
    role_timeouts: RoleTimeouts = DEFAULT_TIMEOUTS,
    role: str | None = None,
    behind_pooler: bool = False,
    wait_seconds: float = 30.0,
    pin_search_path: bool = False,
) -> SyncPool:
    """The synchronous form of `open_pool`. Open it with `with`."""
    arguments = _pool_arguments(dsn, part, size_min, size_max, wait_seconds)
    connector = Connector(dsn, SessionOptions(role_timeouts, role, behind_pooler, pin_search_path))

    def try_again(pool: ConnectionPool[Connection]) -> None:
        if not pool.get_stats().get("pool_available"):
            pool.check()

    pool = SyncPool(connection_class=connector.sync_class(), reconnect_failed=try_again, **arguments)
    pool.connector = connector
    return pool
