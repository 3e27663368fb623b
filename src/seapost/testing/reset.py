"""Empties Seapost's tables in a database that several tests share."""

from collections.abc import Collection, Mapping
from functools import cache
from typing import Final

import psycopg

from seapost.database.doctor import packaged_manifest

_KEPT: Final = ("schema_migration", "schema_object", "backpressure_limit")  # their rows describe schema objects
_USED_TABLES: Final = """
select c.oid::regclass::text from pg_class as c
where c.relnamespace = 'seapost'::regnamespace and c.relkind = 'r' and c.relname <> all(%s)
  and pg_relation_size(c.oid) > 0"""
_HAS_DUE_RUN: Final = "select exists (select from seapost.schedule where next_at <= now())"


def delete_all_rows(dsn: str) -> None:
    """Delete events, deliveries, receipts and routes, bypassing the triggers that protect them. For tests only."""
    with psycopg.connect(dsn) as connection:
        _delete(connection, _used_tables(connection))


def row_versions(dsn: str) -> dict[str, str]:
    """For each table that has rows, a digest that changes with every write to them."""
    with psycopg.connect(dsn) as connection:
        return _versions(connection)


def return_to(dsn: str, earlier: Mapping[str, str]) -> bool:
    """Empty the tables that were empty when `row_versions` returned `earlier`.

    Returns False and does nothing if another table has changed, or if a scheduled run has become due since then.
    """
    with psycopg.connect(dsn) as connection:
        now = _versions(connection)
        if not earlier.items() <= now.items() or connection.execute(_HAS_DUE_RUN).fetchone() == (True,):
            return False
        _delete(connection, now.keys() - earlier.keys())
    return True


@cache
def _kept_tables() -> list[str]:
    return [*_KEPT, *packaged_manifest().rows]


def _used_tables(connection: psycopg.Connection) -> list[str]:
    connection.execute("set local lock_timeout = '30s'")
    return [name for (name,) in connection.execute(_USED_TABLES, (_kept_tables(),))]


def _versions(connection: psycopg.Connection) -> dict[str, str]:
    tables = _used_tables(connection)
    digests = ", ".join(f"(select md5(string_agg(xmin::text || ctid, '')) from {name})" for name in tables)  # noqa: S608 - quoted by the server
    [row] = connection.execute(f"select {digests}".encode()) if tables else [()]
    return {name: digest for name, digest in zip(tables, row, strict=True) if digest}


def _delete(connection: psycopg.Connection, tables: Collection[str]) -> None:
    if not tables:
        return
    # In one statement, foreign keys are checked after all tables are empty.
    deletes = ", ".join(f"t{number} as (delete from {name})" for number, name in enumerate(tables))  # noqa: S608 - quoted by the server
    script = [
        "set constraints all immediate",
        *(f"alter table {name} disable trigger user" for name in tables),
        f"with {deletes} select",
        *(f"alter table {name} enable trigger user" for name in tables),
    ]
    connection.execute("; ".join(script).encode())
