"""Finds data that a restore or logical replication left inconsistent with an intact schema.

The checks are generated from the catalog, so they cover new tables. Each generator returns a subject and a query; the
query returns a description of the problem, or no row.
"""

from collections.abc import Mapping
from typing import Final

import psycopg
from psycopg import AsyncConnection

from seapost.database.doctor.finding import Finding, FindingKind

_COLUMNS: Final = """
with col as (
    select c.oid::regclass as relation, c.relname, c.relnamespace, a.attname, a.attnum, a.atttypid
    from pg_class as c
    join pg_namespace as n on n.oid = c.relnamespace and n.nspname = %(schema)s
    join pg_attribute as a on a.attrelid = c.oid and a.attnum > 0 and not a.attisdropped
    where c.relkind in ('r', 'p') and not c.relispartition)"""

# A sequence feeds the column that owns it and the bigint columns named after it. Sequences are not transactional, so
# one is never behind the rows of an earlier snapshot.
_SEQUENCES: Final = """
select 'sequence ' || s.relname, format(
    $$select format('is behind its tables; stop all writers and run: select setval(%%%%L, %%%%s);', %%1$L, m.used)
      from (select greatest(%%2$s) as used) as m, %%1$s as s where m.used > s.last_value - (not s.is_called)::int$$,
    s.oid::regclass, string_agg(format('(select max(%%I) from %%s)', c.attname, c.relation), ', '))
from pg_class as s
join pg_sequence as q on q.seqrelid = s.oid and q.seqincrement > 0 and not q.seqcycle
left join pg_depend as d on (d.classid, d.objid) = (s.tableoid, s.oid) and d.deptype in ('a', 'i')
join col as c on c.relnamespace = s.relnamespace and (
    (c.relation::oid, c.attnum) = (d.refobjid, d.refobjsubid)
    or (c.atttypid = 'bigint'::regtype and s.relname::text in (c.attname::text, c.attname || '_seq')))
group by s.oid, s.relname"""

# Transaction IDs are not checked: those of another server are normal after a restore, and their readers allow for that.
_IDENTIFIERS: Final = """
select format('table %%s, column %%s', c.relname, c.attname), format(
    $$select 'holds the OID ' || t.%%2$I::oid || ', which is not a relation of this schema' from %%1$s as t
      where t.%%2$I is not null and not exists (
          select from pg_class as r join pg_class as own using (relnamespace)
          where r.oid = t.%%2$I and own.oid = t.tableoid) limit 1$$, c.relation, c.attname)
from col as c where c.atttypid = 'regclass'::regtype"""

_INITIAL_ROWS: Final = """
select distinct 'table ' || c.relname, format(
    $$select 'has ' || count(*) || ' of the %%2$s rows that migrations insert; restore them from the source database'
      from (select from %%1$s limit %%2$s) as t having count(*) < %%2$s$$, c.relation, r.count)
from col as c
join unnest(%(tables)s::text[], %(counts)s::int[]) as r (name, count) on r.name = c.relname"""

# Logical replication and `pg_restore --disable-triggers` do not enforce foreign keys.
_FOREIGN_KEYS: Final = """
select format('table %%s, constraint %%s', c.relname, k.conname), format(
    $$select count(*) || %%L from %%s as t where %%s and not exists (select from %%s as p where %%s)
      having count(*) > 0$$,
    ' rows reference a missing row of ' || k.confrelid::regclass, c.relation,
    string_agg(format('t.%%I is not null', c.attname), ' and '), k.confrelid::regclass,
    string_agg(format('p.%%I = t.%%I', p.attname, c.attname), ' and '))
from pg_constraint as k
cross join unnest(k.conkey, k.confkey) as u (child, parent)
join col as c on (c.relation::oid, c.attnum) = (k.conrelid, u.child)
join pg_attribute as p on (p.attrelid, p.attnum) = (k.confrelid, u.parent)
where k.contype = 'f' and k.conparentid = 0 and k.convalidated
group by c.relname, c.relation, k.conname, k.confrelid"""

# Rows of (kind, subject, problem), from catalogs that every role can read.
_SURROUNDINGS: Final = """
select distinct 'defect', 'projection table ' || t.tgrelid::regclass, f.problem
from pg_trigger as t
join pg_class as c on c.oid = t.tgrelid
join pg_proc as p on p.oid = t.tgfoid and p.proname = 'completeness_watched'
join pg_namespace as n on n.oid = p.pronamespace and n.nspname = %(schema)s
join lateral (values
    (t.tgenabled in ('D', 'R'), 'its checksum triggers are disabled'),
    (c.relpersistence = 'u', 'is unlogged, so a crash or failover empties it'),
    (not (has_table_privilege(n.nspowner, c.oid, 'select')
          and has_schema_privilege(n.nspowner, c.relnamespace, 'usage')),
     n.nspowner::regrole || ' needs SELECT on it and USAGE on its schema')) as f (applies, problem) on f.applies
union
select 'warning', 'schema ' || n.nspname, f.problem
from pg_class as c
join pg_namespace as n on n.oid = c.relnamespace and n.nspname = %(schema)s
join lateral (values
    (c.oid in (select r.srrelid from pg_subscription_rel as r),
     'is the target of a logical replication subscription; drop that before starting workers here'),
    (c.relkind = 'r' and c.reltuples < 0 and pg_relation_size(c.oid) > 8 * 1024 * 1024,
     'has large tables without planner statistics; run ANALYZE')) as f (applies, problem) on f.applies
order by 1, 2, 3"""

# The states `s` and `r` follow the initial copy. A partitioned table can be subscribed to by its partitions.
_UNCOPIED: Final = """
with copy as (
    select t.relname, bool_and(r.srsubstate in ('s', 'r')) as is_done
    from pg_class as c
    join pg_namespace as n on n.oid = c.relnamespace and n.nspname = %s
    join pg_class as t on t.oid = coalesce(pg_partition_root(c.oid), c.oid) and t.relpersistence = 'p'
    left join pg_subscription_rel as r on r.srrelid = c.oid
    where c.relkind in ('r', 'p') group by t.relname)
select c.is_done is not null, string_agg(c.relname, ', ' order by c.relname) from copy as c
where c.is_done is not true and exists (select from copy as o where o.is_done is not null) group by 1 order by 1"""


async def uncopied_findings(connection: AsyncConnection, schema: str) -> list[Finding]:
    """In the target of a logical replication, the tables that it has not copied. Leaving some out can be intended."""
    found: list[Finding] = []
    for is_subscribed, tables in await (await connection.execute(_UNCOPIED, (schema,))).fetchall():
        kind, advice = FindingKind.WARNING, "To move the database, publish them too and refresh the subscription"
        if is_subscribed:
            kind, advice = FindingKind.DEFECT, "If that lasts, see the server's log: a table must be empty to be copied"
        text = f"logical replication has not copied these tables of {schema}: {tables}. {advice}"
        found.append(Finding(kind, "replication", text))
    return found


async def data_checks(connection: AsyncConnection, schema: str, rows: Mapping[str, int]) -> list[tuple[str, str]]:
    """The subject and query of each check. `rows` is the number of rows that migrations insert, by table."""
    parameters = {"schema": schema, "tables": list(rows), "counts": list(rows.values())}
    checks: list[tuple[str, str]] = []
    for generator in (_SEQUENCES, _IDENTIFIERS, _INITIAL_ROWS, _FOREIGN_KEYS):
        checks += sorted(await (await connection.execute(_COLUMNS + generator, parameters)).fetchall())
    return checks


async def data_findings(connection: AsyncConnection, schema: str, rows: Mapping[str, int]) -> list[Finding]:
    """Run the checks in the caller's transaction. They read whole tables."""
    found = [
        Finding(FindingKind(kind), subject, f"{subject}: {problem}")
        for kind, subject, problem in await (await connection.execute(_SURROUNDINGS, {"schema": schema})).fetchall()
    ]
    denied = 0
    for subject, query in await data_checks(connection, schema, rows):
        try:
            async with connection.transaction(force_rollback=True):  # releases the table locks
                problems = await (await connection.execute(query.encode())).fetchall()
        except psycopg.errors.InsufficientPrivilege:
            denied += 1
        except (psycopg.errors.QueryCanceled, psycopg.errors.LockNotAvailable, psycopg.errors.UndefinedTable) as error:
            found.append(Finding(FindingKind.UNSEEN, subject, f"{subject}: not checked: {error.diag.message_primary}"))
        else:
            found += [Finding(FindingKind.DEFECT, subject, f"{subject}: {problem}") for (problem,) in problems]
    if denied:  # only a warning: auditors cannot read tables by design, and their routine check must pass
        text = f"{denied} checks of sequences and rows were skipped; after a restore, connect as the owner of {schema}"
        found.append(Finding(FindingKind.WARNING, "restored data", text))
    return found
