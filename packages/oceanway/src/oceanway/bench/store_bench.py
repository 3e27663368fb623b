"""The benchmark's queries: stored timestamps and the server's counters."""

from __future__ import annotations

from datetime import datetime
from decimal import Decimal
from typing import TYPE_CHECKING, Any, Final, NamedTuple

if TYPE_CHECKING:
    from psycopg import Connection

_CLOSED: Final = """
select aggregate_id, created_at from seapost.event
where event_type = 'execution.run-finalization.closed@1' and aggregate_id = any(%s)"""
_SETTLED: Final = """
select r.run_id, e.created_at from billing.finalization_fact as f
join billing.reservation as r using (billing_reservation_id)
join seapost.event as e on e.event_id = f.finalization_committed_event_id
where r.run_id = any(%s)"""
_ADMITTED: Final = "select min(admitted_at) from billing.reservation where run_id = any(%s)"
_COUNTERS: Final = """
select pg_wal_lsn_diff(pg_current_wal_insert_lsn(), '0/0'), sum(xact_commit + xact_rollback), sum(blks_hit + blks_read)
from pg_catalog.pg_stat_database where datname = any(%s)"""
_HAS_STATEMENTS: Final = """
select 'pg_stat_statements' = any(string_to_array(current_setting('shared_preload_libraries'), ','))"""
_STATEMENTS: Final = """
select coalesce(sum(s.calls), 0) from pg_stat_statements as s join pg_catalog.pg_database as d on d.oid = s.dbid
join pg_catalog.pg_roles as r on r.oid = s.userid
where d.datname = any(%s) and s.toplevel and r.rolcanlogin and not r.rolsuper"""
"""Deferred triggers' statements also count as top-level, but they run as the owner of their table."""


def closed_at(execution: Connection[Any], runs: list[str]) -> dict[str, datetime]:
    """When each of these runs was closed."""
    return dict(execution.execute(_CLOSED, (runs,)).fetchall())


def settled_at(billing: Connection[Any], runs: list[str]) -> dict[str, datetime]:
    """When each of these runs was settled; those that are not are missing."""
    return dict(billing.execute(_SETTLED, (runs,)).fetchall())


def admitted_at(billing: Connection[Any], runs: list[str]) -> datetime | None:
    """When the first of these runs was admitted."""
    row = billing.execute(_ADMITTED, (runs,)).fetchone()
    return None if row is None else row[0]


class Counters(NamedTuple):
    """WAL bytes written by the server, and the transactions and buffer accesses of some databases."""

    wal: int
    transactions: int
    pages: int


def counters(connection: Connection[Any], databases: list[str]) -> Counters:
    """The current values of the server's counters."""
    row = connection.execute(_COUNTERS, (databases,)).fetchone()
    assert row is not None  # noqa: S101 - an aggregate has one row
    return Counters(int(row[0]), int(row[1] or 0), int(row[2] or 0))


def count_statements(connection: Connection[Any]) -> bool:
    """Make statements countable, where the server has the library loaded."""
    row = connection.execute(_HAS_STATEMENTS).fetchone()
    if row is None or not row[0]:
        return False
    connection.execute("create extension if not exists pg_stat_statements")
    return True


def statements(connection: Connection[Any], databases: list[str]) -> int:
    """Statements that clients have sent to these databases: one round trip each."""
    row = connection.execute(_STATEMENTS, (databases,)).fetchone()
    return 0 if row is None else int(row[0])


def unbilled(billing: Connection[Any]) -> int:
    """How many reservations are not finalized."""
    [(count,)] = billing.execute("select count(*) from billing.reservation where state = 'open'")
    return count


def database_size(connection: Connection[Any]) -> int:
    """Bytes on disk, including indexes and free space."""
    [(size,)] = connection.execute("select pg_database_size(current_database())")
    return size


def settled_by_account(billing: Connection[Any]) -> dict[str, Decimal]:
    """The ledger's charges."""
    query = "select billing_account_id, sum(amount) from billing.ledger_entry where kind = 'settle' group by 1"
    return dict(billing.execute(query).fetchall())


def other_connections(connection: Connection[Any]) -> int:
    """The server's client connections, without this one."""
    [(count,)] = connection.execute("select count(*) - 1 from pg_stat_activity where backend_type = 'client backend'")
    return count
