"""Searches and measures every table of a database, as its catalog lists them."""

from psycopg import Connection, sql

_TABLES = """
select n.nspname::text, c.relname::text, coalesce(pg_partition_root(c.oid), c.oid)::regclass::text
from pg_class as c join pg_namespace as n on n.oid = c.relnamespace
where c.relkind in ('r', 'm') and n.nspname !~ '^(pg_|information_schema$)'"""


def tables_with(connection: Connection, text: str) -> set[str]:
    """The tables with this text in any column, also as bytes. Detached partitions count."""
    query = sql.SQL("select from {} as t where strpos(t::text, %s) > 0 or strpos(t::text, %s) > 0 limit 1")
    return {
        root
        for schema, name, root in connection.execute(_TABLES).fetchall()
        if connection.execute(query.format(sql.Identifier(schema, name)), (text, text.encode().hex())).rowcount
    }


def row_counts(connection: Connection) -> dict[str, int]:
    """The rows of each table, and under `tables` their number with partitions."""
    found = connection.execute(_TABLES).fetchall()
    parts = [sql.SQL("select {}, count(*) from {}").format(root, sql.SQL(root)) for root in {one[2] for one in found}]
    return dict(connection.execute(sql.SQL(" union all ").join(parts)).fetchall()) | {"tables": len(found)}
