"""Identifies the sessions that block a migration (F63)."""

import threading
from dataclasses import dataclass
from types import TracebackType
from typing import Final, Self

import psycopg
from psycopg import Connection

from seapost.database.pool import part_dsn
from seapost.database.sessions import connect

_BLOCKERS: Final = """
select a.pid, coalesce(nullif(a.application_name, ''), 'no application name'), coalesce(a.usename, 'no user'),
       coalesce(a.state, 'unknown'), coalesce(extract(epoch from clock_timestamp() - a.xact_start), 0)::float8
from unnest(pg_catalog.pg_blocking_pids(%s)) as b (pid)
join pg_catalog.pg_stat_activity as a on a.pid = b.pid
order by a.pid"""
_HOLDERS: Final = """
select a.pid, coalesce(nullif(a.application_name, ''), 'no application name'), coalesce(a.usename, 'no user'),
       coalesce(a.state, 'unknown'), coalesce(extract(epoch from clock_timestamp() - a.xact_start), 0)::float8
from pg_catalog.pg_locks as l
join pg_catalog.pg_stat_activity as a on a.pid = l.pid
where l.locktype = 'advisory' and l.granted and l.objsubid = 1
  and l.database = (select d.oid from pg_catalog.pg_database as d where d.datname = current_database())
  and (l.classid::bigint << 32) | l.objid::bigint = %s
order by a.pid"""


@dataclass(frozen=True, slots=True)
class Blocker:
    """A session that holds a lock that another waits for. Its query is omitted, as it may contain payloads."""

    process_id: int
    application: str
    user: str
    state: str
    transaction_seconds: float

    def __str__(self) -> str:
        return (
            f"process {self.process_id} ({self.application}, user {self.user}, {self.state}, "
            f"transaction open for {self.transaction_seconds:.0f} s)"
        )


def blockers_of(connection: Connection, process_id: int) -> tuple[Blocker, ...]:
    """The sessions that currently block `process_id`."""
    return tuple(Blocker(*row) for row in connection.execute(_BLOCKERS, (process_id,)))


def advisory_holders(connection: Connection, key: int) -> tuple[Blocker, ...]:
    """The sessions of this database that hold the advisory lock `key` (64 bits)."""
    return tuple(Blocker(*row) for row in connection.execute(_HOLDERS, (key,)))


def describe(blockers: tuple[Blocker, ...]) -> str:
    """The blockers in one line, for a message."""
    return "; ".join(map(str, blockers)) or "a session that has since ended"


class BlockerWatch:
    """Records, from a second connection, the sessions that last blocked a session.

    After a lock timeout the server no longer reports the blockers, so a thread polls during the wait. The result
    is used only in the error message, and is empty if no second connection is available.
    """

    def __init__(self, dsn: str, process_id: int, *, every_seconds: float = 0.1) -> None:
        self._dsn = dsn
        self._process_id = process_id
        self._every_seconds = every_seconds
        self._stopped = threading.Event()
        self._last: tuple[Blocker, ...] = ()
        self._thread = threading.Thread(target=self._watch, name="seapost-migrate-watch", daemon=True)

    @property
    def last(self) -> tuple[Blocker, ...]:
        """The blockers seen last; empty when the session never waited."""
        return self._last

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._stopped.set()
        self._thread.join()

    def _watch(self) -> None:
        try:
            with connect(part_dsn(self._dsn, "migrate-watch"), autocommit=True) as connection:
                while not self._stopped.wait(self._every_seconds):
                    self._last = blockers_of(connection, self._process_id) or self._last
        except psycopg.Error:
            return
