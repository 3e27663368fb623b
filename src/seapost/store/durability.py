"""The durability barrier for replays and reads that are answered in Python; see `seapost.durability_barrier()`."""

from __future__ import annotations

from collections.abc import Generator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from psycopg import Connection

    from seapost.database.pool import SyncPool

_BARRIER: Final = """
select pg_catalog.pg_logical_emit_message(true, 'seapost', '')
where pg_catalog.current_setting('synchronous_standby_names') <> ''"""
"""Needs no privilege on the schema. A synchronous commit is flushed locally before it becomes visible, so a server
without synchronous standbys is spared a flush per read."""


def barrier(connection: Connection[Any]) -> None:
    """Make this transaction's COMMIT wait until synchronous standbys have every row it has read.

    In autocommit mode the call itself waits, so it belongs after the read.
    """
    connection.execute(_BARRIER)


@contextmanager
def durable_read(pool: SyncPool) -> Generator[Connection[Any]]:
    """A transaction whose reads another service acts on: it ends only when a failover can no longer undo them."""
    with pool.connection() as connection, connection.transaction():
        yield connection
        barrier(connection)
