"""Serializes installers with a session-level advisory lock, taken before anything is read (F62).

The 64-bit key has its own namespace (F84). The lock is polled, because a waiting statement holds a snapshot,
which would block the running installer's `create index concurrently`. The server releases the lock when its
session ends.
"""

import hashlib
import threading
import time
from collections.abc import Generator
from contextlib import contextmanager
from typing import Final

import psycopg
from psycopg import Connection

from seapost.database.installer.blockers import advisory_holders, describe
from seapost.model.errors import MigrationBlocked

_POLL_SECONDS_MAX: Final = 0.25


def installer_key(schema: str) -> int:
    """Key of the installer's advisory lock for one schema of the current database."""
    digest = hashlib.sha256(f"seapost.installer/{schema}".encode()).digest()
    return int.from_bytes(digest[:8], "big", signed=True)


@contextmanager
def installer_lock(connection: Connection, schema: str, *, wait_seconds: float) -> Generator[bool]:
    """Hold the installer's lock; yields whether it had to wait for another installer.

    Raises:
        MigrationBlocked: the lock was not free within `wait_seconds`; the message names its holder.
    """
    key = installer_key(schema)
    deadline = time.monotonic() + wait_seconds
    pause_seconds = 0.01
    waited = False
    while not _try_lock(connection, key):
        waited = True
        if time.monotonic() >= deadline:
            raise MigrationBlocked(
                f"Another migration of this database is still running after {wait_seconds:.0f} s; nothing was "
                "changed. Try again when it has finished.",
                detail=describe(advisory_holders(connection, key)),
            )
        threading.Event().wait(pause_seconds)
        pause_seconds = min(_POLL_SECONDS_MAX, pause_seconds * 2)
    try:
        yield waited
    finally:
        if not connection.closed:
            _unlock(connection, key)


def _try_lock(connection: Connection, key: int) -> bool:
    row = connection.execute("select pg_catalog.pg_try_advisory_lock(%s)", (key,)).fetchone()
    return row is not None and bool(row[0])


def _unlock(connection: Connection, key: int) -> None:
    try:
        connection.execute("select pg_catalog.pg_advisory_unlock(%s)", (key,))
    except psycopg.OperationalError:
        return  # the session has ended, which released the lock
