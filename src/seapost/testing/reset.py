"""Empties Seapost's tables in a database that several tests share."""

from __future__ import annotations

from typing import Final

import psycopg

from seapost.database.doctor import packaged_manifest

_KEPT: Final = ("schema_migration", "schema_object", "backpressure_limit")  # their rows describe schema objects
_USED_TABLES: Final = """
select c.oid::regclass::text from pg_class as c
where c.relnamespace = 'seapost'::regnamespace and c.relkind = 'r' and c.relname <> all(%s)
  and pg_relation_size(c.oid) > 0"""


def delete_all_rows(dsn: str) -> None:
    """Delete events, deliveries, receipts and routes, bypassing the triggers that protect them. For tests only."""
    with psycopg.connect(dsn) as connection:
        tables = [name for (name,) in connection.execute(_USED_TABLES, ([*_KEPT, *packaged_manifest().rows],))]
        if not tables:
            return
        # In one statement, foreign keys are checked after all tables are empty.
        deletes = ", ".join(f"t{number} as (delete from {name})" for number, name in enumerate(tables))  # noqa: S608 - quoted by the server
        script = [
            "set local lock_timeout = '30s'",
            "set constraints all immediate",
            *(f"alter table {name} disable trigger user" for name in tables),
            f"with {deletes} select",
            *(f"alter table {name} enable trigger user" for name in tables),
        ]
        connection.execute("; ".join(script).encode())
