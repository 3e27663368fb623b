"""Reads a legacy outbox: an application's table whose name and columns are known only at run time.

These queries are composed dynamically, from identifiers only (`psycopg.sql`); every value is a parameter. All values
are read as text, so that none can fail to load.
"""

from collections.abc import Generator, Sequence
from contextlib import contextmanager
from typing import Any, Final, NamedTuple

import psycopg
from psycopg import Cursor, sql
from psycopg.rows import tuple_row

from seapost.database.sqlstates import translated
from seapost.store.calls import Row, call

TEXT_LENGTH_MAX: Final = 1_100_000
"""The characters read per value. This exceeds the envelope limit, so a truncated value is always rejected."""

ROW: Final = sql.Identifier("seapost_legacy_row")
_CONFIGURE: Final = (
    "select set_config(s.name, s.value, true) from (values ('datestyle', 'ISO, YMD'), ('intervalstyle', 'postgres'),"
    " ('timezone', 'UTC'), ('extra_float_digits', '1'), ('bytea_output', 'hex'), ('enable_hashjoin', %s),"
    " ('enable_mergejoin', 'off'), ('enable_seqscan', %s), ('enable_bitmapscan', 'off')) as s (name, value)"
)
_COLUMNS: Final = (
    "select a.attname::text from pg_catalog.pg_attribute as a"
    " where a.attrelid = pg_catalog.to_regclass(%b) and a.attnum > 0 and not a.attisdropped order by a.attnum"
)
_UNIQUE: Final = (
    "select exists (select from pg_catalog.pg_index as i join pg_catalog.pg_attribute as a on a.attrelid = i.indrelid"
    " and a.attnum = i.indkey[0] where i.indrelid = pg_catalog.to_regclass(%b) and a.attname = %b and a.attnotnull"
    " and i.indisunique and i.indisvalid and i.indimmediate and i.indnkeyatts = 1 and i.indpred is null)"
)


class Outside(NamedTuple):
    """A legacy row that cannot be imported, as passed to `LegacyTable.set_aside`."""

    key: str
    event_id: str
    classification: str
    reason: str
    event_type: str | None
    schema_version: str | None


class LegacyTable:
    """A legacy outbox table and its key.

    Args:
        name: the schema-qualified name of the table or view.
        key: a column that is unique and not null.
    """

    def __init__(self, name: str, key: str) -> None:
        self.columns: tuple[str, ...] = ()
        self.key = key
        self.quoted = sql.Identifier(*name.split("."))
        self._key = sql.SQL("{}.{}").format(ROW, sql.Identifier(key))

    def open(self, connection: psycopg.Connection[Any]) -> None:
        """Read the columns, if the table exists."""
        rows = call(connection, _COLUMNS, (self.quoted.as_string(connection),))
        self.columns = tuple(name for (name,) in rows)

    def has_unique_key(self, connection: psycopg.Connection[Any]) -> bool:
        """Whether the key is unique, according to an index or else to a count of the rows."""
        [(is_unique,)] = call(connection, _UNIQUE, (self.quoted.as_string(connection), self.key))
        if is_unique:
            return True
        query = sql.SQL("select count(*) = count(distinct {key}) from {table} as {row}")
        [(is_unique,)] = self._run(connection, query)
        return is_unique

    def size(self, connection: psycopg.Connection[Any]) -> int:
        """How many rows there are."""
        [(number,)] = self._run(connection, sql.SQL("select count(*) from {table} as {row}"))
        return number

    def rows(
        self, connection: psycopg.Connection[Any], *, after: str | None, limit: int, without: int | None = None
    ) -> list[Row]:
        """The next rows in the order of the key, each as its key and all columns.

        Args:
            without: omit the rows that this migration has processed.
        """
        values = sql.SQL(", ").join(
            sql.SQL("left({}.{}::text, {})").format(ROW, sql.Identifier(column), sql.Literal(TEXT_LENGTH_MAX))
            for column in self.columns
        )
        conditions = [sql.SQL("true")]
        arguments: list[object] = []
        if after is not None:
            conditions.append(sql.SQL("{key} > %s"))
            arguments.append(after)
        if without is not None:
            conditions.append(
                sql.SQL(
                    "not exists (select from seapost.bootstrap_rows as r"
                    " where r.migration_id = %s::int and r.legacy_key = {key}::text)"
                )
            )
            arguments.append(without)
        query = sql.SQL("select {key}::text, {values} from {table} as {row} where {where} order by {key} limit %s::int")
        where = sql.SQL(" and ").join(condition.format(key=self._key) for condition in conditions)
        return self._run(connection, query, (*arguments, limit), values=values, where=where)

    def names(self, connection: psycopg.Connection[Any], columns: Sequence[str]) -> list[Row]:
        """Every combination of values in a few columns."""
        values = sql.SQL(", ").join(sql.SQL("{}.{}::text").format(ROW, sql.Identifier(column)) for column in columns)
        return self._run(connection, sql.SQL("select distinct {values} from {table} as {row}"), values=values)

    def left(self, connection: psycopg.Connection[Any], *, migration_id: int) -> int:
        """The number of rows that a migration has not processed."""
        query = sql.SQL(
            "select count(*) from {table} as {row} where not exists (select from seapost.bootstrap_rows as r"
            " where r.migration_id = %s::int and r.legacy_key = {key}::text)"
        )
        return self._run(connection, query, (migration_id,), full_scans=True)[0][0]

    def gone(self, connection: psycopg.Connection[Any], *, migration_id: int, after: str, limit: int) -> list[str]:
        """The next keys, in text order, of imported events whose legacy rows no longer exist."""
        query = sql.SQL(
            "select r.legacy_key from seapost.bootstrap_rows as r where r.migration_id = %s::int and r.legacy_key > %s"
            " and r.outcome <> 'set_aside' and not exists"
            " (select from {table} as {row} where {key}::text = r.legacy_key)"
            " order by r.legacy_key limit %s::int"
        )
        return [key for (key,) in self._run(connection, query, (migration_id, after, limit), full_scans=True)]

    def set_aside(self, connection: psycopg.Connection[Any], rows: Sequence[Outside], *, migration_id: int) -> None:
        """Copy whole rows into the backfill's quarantine, on the server side."""
        query = sql.SQL(
            "select seapost.bootstrap_set_aside_v1(%s::int, {key}::text, %s::uuid, %s, %s, %s, %s,"
            " convert_to({row}::text, 'UTF8')) from {table} as {row} where {key} = %s"
        ).format(key=self._key, row=ROW, table=self.quoted)
        # Highest ID first, so that the row with the upper bound of reserved IDs is updated only once.
        ordered = sorted(rows, key=lambda row: row.event_id, reverse=True)
        with configured(connection), translated():
            Cursor(connection).executemany(query, [(migration_id, *row[1:], row.key) for row in ordered])

    def _run(
        self,
        connection: psycopg.Connection[Any],
        query: sql.SQL,
        arguments: Sequence[object] = (),
        *,
        full_scans: bool = False,
        **parts: sql.Composable,
    ) -> list[Row]:
        composed = query.format(table=self.quoted, row=ROW, key=self._key, **parts)
        with configured(connection, full_scans=full_scans), translated():
            return Cursor(connection, row_factory=tuple_row).execute(composed, arguments).fetchall()


@contextmanager
def configured(connection: psycopg.Connection[Any], *, full_scans: bool = False) -> Generator[None]:
    """Pin the output formats and planner settings until the transaction ends, so that none stays behind a pooler.

    Batch queries must never scan the whole joined table; `full_scans` is for a query over all rows.
    """
    with connection.transaction():
        call(connection, _CONFIGURE, ("on" if full_scans else "off",) * 2)
        yield
