"""The benchmark's PostgreSQL server (embedded and durable, or given by a DSN) and a migrated database on it."""

from collections.abc import AsyncGenerator, Generator, Mapping
from contextlib import asynccontextmanager, contextmanager
from types import MappingProxyType
from typing import Any, Final

import psycopg
from psycopg import AsyncConnection, conninfo

from orbit.store.schema import orbit_tree
from seapost.database import migrate
from seapost.internal import scratch_database, scratch_server
from seapost.runtime.signals import interruptible

ROOMY: Final[Mapping[str, str]] = MappingProxyType(
    {
        "shared_buffers": "512MB",
        "max_wal_size": "8GB",
        "max_connections": "200",
        "jit": "off",
        "track_commit_timestamp": "on",
    }
)
"""Avoids checkpoints during a run and tracks commit times. fsync, synchronous_commit and full_page_writes stay on."""

SHOWN: Final = (
    "server_version",
    "fsync",
    "synchronous_commit",
    "full_page_writes",
    "wal_sync_method",
    "shared_buffers",
    "max_wal_size",
    "track_commit_timestamp",
)


@contextmanager
def bench_server(dsn: str | None) -> Generator[str]:
    """Yield a superuser connection string for the server at `dsn`, or for an embedded server if it is None."""
    with interruptible(), scratch_server(dsn, ROOMY, prefix="orbit-bench-") as server:
        yield server


@contextmanager
def bench_database(server: str) -> Generator[str]:
    """Yield a temporary migrated database; it is dropped afterwards even if sessions are still connected."""
    with scratch_database(server, "orbit_bench") as dsn:
        migrate(dsn, tree=orbit_tree())
        yield dsn


def server_settings(dsn: str) -> dict[str, str]:
    """Return the PostgreSQL version and the settings that affect a measurement."""
    with psycopg.connect(dsn, autocommit=True) as connection:
        return {name: _setting(connection, name) for name in SHOWN}


def _setting(connection: psycopg.Connection[Any], name: str) -> str:
    row = connection.execute("select current_setting(%s)", (name,)).fetchone()
    return "" if row is None else str(row[0])


def with_options(dsn: str, options: Mapping[str, str]) -> str:
    """Add session settings to a connection string."""
    own = conninfo.conninfo_to_dict(dsn).get("options") or ""
    given = " ".join(f"-c {name}={value}" for name, value in options.items())
    return conninfo.make_conninfo(dsn, options=f"{own} {given}".strip())


@asynccontextmanager
async def old_snapshot(dsn: str) -> AsyncGenerator[None]:
    """Hold a snapshot open, as a dump or a long-running report does."""
    async with await AsyncConnection.connect(dsn, application_name="orbit-old-snapshot") as connection:
        await connection.execute("set transaction isolation level repeatable read")
        await connection.execute("select count(*) from orbit.namespaces")
        yield
