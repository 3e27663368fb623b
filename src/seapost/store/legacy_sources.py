"""Follows a legacy source through its views down to its tables, to find rows that an import cannot see.

Relation and column names come from the catalog, already quoted, and so do the definitions of views.
"""

from collections.abc import Sequence
from typing import Any, Final, NamedTuple

import psycopg
from psycopg import Cursor, sql
from psycopg.rows import tuple_row

from seapost.database.sqlstates import translated
from seapost.store.calls import Row, call
from seapost.store.legacy import LegacyTable, configured

# A view reads with its owner's rights, unless it is `security_invoker`. `caller` is the role of the query itself, which
# under a materialized view is its owner. The checks also read each relation directly, as the current user.
_RELATIONS: Final = """
with recursive reached (oid, reader, caller) as (
    select pg_catalog.to_regclass(%b)::oid, u.oid, u.oid from pg_catalog.pg_roles as u where u.rolname = current_user
    union
    select t.oid,
        case when exists (select from pg_catalog.pg_options_to_table(v.reloptions) as o
                          where case o.option_name when 'security_invoker' then o.option_value::boolean end)
             then r.caller else v.relowner end,
        case v.relkind when 'm' then v.relowner else r.caller end
    from reached as r
    join pg_catalog.pg_class as v on v.oid = r.oid
    join pg_catalog.pg_rewrite as w on w.ev_class = v.oid and w.ev_type = '1'
    join pg_catalog.pg_depend as d on d.classid = 'pg_catalog.pg_rewrite'::regclass and d.objid = w.oid
        and d.refclassid = 'pg_catalog.pg_class'::regclass and d.refobjid <> v.oid
    join pg_catalog.pg_class as t on t.oid = d.refobjid and t.relkind in ('r', 'p', 'f', 'v', 'm'))
select c.oid::bigint, pg_catalog.format('%%I.%%I', n.nspname, c.relname), c.relkind = 'm',
    pg_catalog.rtrim(pg_catalog.pg_get_viewdef(c.oid), ';'),
    pg_catalog.has_table_privilege(c.oid, 'select') and pg_catalog.has_schema_privilege(n.oid, 'usage'),
    array(
        select u.rolname::text from pg_catalog.pg_roles as u
        where (u.rolname = current_user or u.oid in (select r.reader from reached as r where r.oid = c.oid))
          and c.relrowsecurity and not (u.rolsuper or u.rolbypassrls)
          and (c.relforcerowsecurity or not pg_catalog.pg_has_role(u.oid, c.relowner, 'usage'))
          and (select bool_or(p.polpermissive and q.is_open) and bool_and(p.polpermissive or q.is_open)
               from pg_catalog.pg_policy as p,
                   lateral (select pg_catalog.pg_get_expr(p.polqual, p.polrelid) = 'true') as q (is_open)
               where p.polrelid = c.oid and p.polcmd in ('r', '*') and p.polqual is not null and exists (
                   select from unnest(p.polroles) as g (oid)
                   where case g.oid when 0 then true else pg_catalog.pg_has_role(u.oid, g.oid, 'usage') end)
              ) is not true
        order by 1)
from pg_catalog.pg_class as c join pg_catalog.pg_namespace as n on n.oid = c.relnamespace
where c.oid in (select r.oid from reached as r)
order by c.oid <> pg_catalog.to_regclass(%b)::oid, 2
"""
_COLUMN: Final = "select attname::text from pg_catalog.pg_attribute where attrelid = %b::bigint::oid and attnum = %b"
_WRITERS: Final = """
with recursive written (oid) as (
    select u.oid::oid from unnest(%b::bigint[]) as u (oid)
    union
    select i.inhrelid from pg_catalog.pg_inherits as i join written as w on w.oid = i.inhparent)
select count(distinct l.virtualtransaction) from pg_catalog.pg_locks as l
where l.relation in (select w.oid from written as w) and l.pid is distinct from pg_catalog.pg_backend_pid()
  and l.mode in ('RowExclusiveLock', 'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock') and l.granted
  and l.database = (select d.oid from pg_catalog.pg_database as d where d.datname = current_database())
"""


class Relation(NamedTuple):
    """The source, or a relation that it reads.

    Attributes:
        definition: the query of a view, or None for a table.
        restricted: the roles that read it here, and from which row security can hide rows.
    """

    oid: int
    name: str
    is_materialized: bool
    definition: str | None
    is_readable: bool
    restricted: list[str]


class Sources:
    """The relations behind a legacy source.

    Attributes:
        relations: the source, then everything that it reads.
        tables: the table that the key comes from, or all tables if the key is computed or comes from a union.
    """

    def __init__(self, connection: psycopg.Connection[Any], source: LegacyTable) -> None:
        self._connection = connection
        self._source = source
        name = source.quoted.as_string(connection)
        self.relations = [Relation(*row) for row in call(connection, _RELATIONS, (name, name))]
        self._origin = self._trace() if all(one.is_readable for one in self.relations) else None
        self.tables = [self._origin[0]] if self._origin else [one for one in self.relations if one.definition is None]

    def writers(self) -> int:
        """The number of other transactions, prepared ones too, that are writing to the source or its `tables`."""
        [(number,)] = call(self._connection, _WRITERS, ([one.oid for one in (self.relations[0], *self.tables)],))
        return number

    def stale(self, view: Relation) -> int:
        """The number of rows that a refresh would add to a materialized view, or change in it."""
        query = sql.SQL(
            "select count(*) from (select row(d.*)::text from ({}) as d"
            " except all select row(m.*)::text from {} as m) as x"
        )
        return self._run(query.format(_trusted(view.definition or ""), _trusted(view.name)))[0][0]

    def missed(self, migration_id: int) -> int:
        """The number of rows of `tables` that the source lacks and the import has not processed.

        Without a column to match rows by, it compares their numbers.
        """
        if self._origin is None:
            counts = [sql.SQL("(select count(*) from {})").format(_trusted(one.name)) for one in self.tables]
            query = sql.SQL("select greatest(0, {} - (select count(*) from {}))")
            return self._run(query.format(sql.SQL(" + ").join(counts), self._source.quoted))[0][0]
        table, column = self._origin
        query = sql.SQL(
            "select count(*) - count(distinct k.key) from {table} as t left join (select {key} from {source}"
            " union select r.legacy_key from seapost.bootstrap_rows as r where r.migration_id = {migration}) as k (key)"
            ' on k.key = t.{column}::text collate "C"'
        ).format(
            table=_trusted(table.name),
            key=sql.SQL('{}::text collate "C"').format(sql.Identifier(self._source.key)),
            source=self._source.quoted,
            migration=migration_id,
            column=sql.Identifier(column),
        )
        return self._run(query)[0][0]

    def _trace(self) -> tuple[Relation, str] | None:
        """The table and column that the key is taken from, as the server describes the result of each view."""
        relation, column = self.relations[0], self._source.key
        while relation.definition is not None:
            query = sql.SQL("select d.{} from ({}) as d limit 0")
            cursor = self._connection.execute(query.format(sql.Identifier(column), _trusted(relation.definition)))
            result = cursor.pgresult
            below = next((one for one in self.relations if result and one.oid == result.ftable(0)), None)
            if result is None or below is None or result.ftablecol(0) < 1:
                return None
            [(column,)] = call(self._connection, _COLUMN, (below.oid, result.ftablecol(0)))
            relation = below
        return relation, column

    def _run(self, query: sql.Composed) -> Sequence[Row]:
        with configured(self._connection, full_scans=True), translated():
            return Cursor(self._connection, row_factory=tuple_row).execute(query).fetchall()


def _trusted(text: str) -> sql.SQL:
    """SQL that the server has written."""
    return sql.SQL(text)  # pyright: ignore[reportArgumentType]
