"""Obsolete objects: the functions and views that an earlier release installed and this one does not ship.

A migration marks them with a comment and leaves them, with their grants, for the processes that still run. `post` drops
the marked ones. Unlike a row of `schema_object`, a comment names one overload, and every role can read it.
"""

from collections.abc import Generator, Iterable, Sequence
from collections.abc import Set as AbstractSet
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final, LiteralString, cast

import psycopg
from psycopg import AsyncConnection, Connection, sql

from seapost.database.installer.objects import ObjectKey, ObjectKind
from seapost.model.errors import UnsupportedDatabase

OBSOLETE_COMMENT: Final = "Obsolete: only an earlier release uses this."
"""Stored in databases, so it never changes."""

_CATALOG: Final = """
select o.kind, o.name::text, o.arguments, o.oid, o.version::text, d.description is not null
from (select 'function', p.proname, '(' || pg_catalog.oidvectortypes(p.proargtypes) || ')', p.oid, p.ctid, p.tableoid,
             p.pronamespace, p.proowner
      from pg_catalog.pg_proc as p where p.prokind = 'f'
      union all
      select 'view', c.relname, '', c.oid, c.ctid, c.tableoid, c.relnamespace, c.relowner
      from pg_catalog.pg_class as c where c.relkind = 'v'
     ) as o (kind, name, arguments, oid, version, catalog, namespace, owner)
join pg_catalog.pg_namespace as n on n.oid = o.namespace
join pg_catalog.pg_class as t on t.relnamespace = n.oid and t.relname = 'schema_object' and t.relowner = o.owner
left join pg_catalog.pg_description as d
    on d.classoid = o.catalog and d.objoid = o.oid and d.objsubid = 0 and d.description = %(mark)s
where n.nspname = %(schema)s
order by 1 desc, 2, 3"""
_GRANTS: Final = """
select a.privilege_type, r.rolname::text
from (select 'function', oid, proowner, proacl from pg_catalog.pg_proc
      union all
      select 'view', oid, relowner, relacl from pg_catalog.pg_class) as o (kind, oid, owner, acl)
cross join pg_catalog.aclexplode(o.acl) as a
join pg_catalog.pg_roles as r on r.oid = a.grantee and r.oid <> o.owner
where o.kind = %s and o.oid = %s::oid"""


@dataclass(frozen=True, slots=True)
class Installed:
    """A view, or one overload of a function, that has the owner of the installer's tables.

    Attributes:
        arguments: the types in parentheses; empty for a view.
        version: the physical location of a function's catalog row, which changes when the function is replaced.
    """

    key: ObjectKey
    arguments: str
    oid: int
    version: str
    is_obsolete: bool

    @property
    def label(self) -> str:
        """Kind, name and argument types, as `doctor` writes them."""
        return f"{self.key.kind} {self.key.name}{self.arguments}"

    def sql_name(self, schema: str) -> str:
        """The object as `drop` and `comment on` name it."""
        return f"{self.key.kind} {schema}.{self.key.name}{self.arguments}"


def read_installed(connection: Connection, schema: str) -> tuple[Installed, ...]:
    """Read the catalogs."""
    return _installed(connection.execute(_CATALOG, {"schema": schema, "mark": OBSOLETE_COMMENT}))


async def read_installed_async(connection: AsyncConnection, schema: str) -> tuple[Installed, ...]:
    """The asynchronous form of `read_installed`."""
    return _installed(
        await (await connection.execute(_CATALOG, {"schema": schema, "mark": OBSOLETE_COMMENT})).fetchall()
    )


def _installed(rows: Iterable[tuple[str, str, str, int, str, bool]]) -> tuple[Installed, ...]:
    return tuple(
        Installed(ObjectKey(ObjectKind(kind), name), arguments, oid, version, is_obsolete)
        for kind, name, arguments, oid, version, is_obsolete in rows
    )


def droppable(installed: Sequence[Installed], shipped: AbstractSet[ObjectKey]) -> tuple[Installed, ...]:
    """The objects to drop. After a rollback, a release can ship a marked one again."""
    current = {one.key for one in installed if not one.is_obsolete}
    return tuple(one for one in installed if one.is_obsolete and (one.key not in shipped or one.key in current))


def created_by_installer(installed: Sequence[Installed], recorded: Iterable[ObjectKey]) -> list[Installed]:
    """The objects of these recorded files. A file creates one, so a name with two has a user's overload: skip it."""
    found: dict[ObjectKey, list[Installed]] = {key: [] for key in recorded}
    for one in installed:
        if one.key in found and not one.is_obsolete:
            found[one.key].append(one)
    return [one for one in installed if found.get(one.key) == [one]]


def update_comments(
    connection: Connection, schema: str, before: Sequence[Installed], applied: AbstractSet[ObjectKey], ours: set[int]
) -> list[Installed]:
    """Update the comments that flag obsolete objects, after the `applied` files ran. Return superseded overloads.

    Args:
        before: the objects just before the files ran.
        ours: the OIDs of `created_by_installer`, from before the migrations.
    """
    versions = {one.oid: one.version for one in before}
    after = [one for one in read_installed(connection, schema) if one.key in applied]
    written = [one for one in after if one.key.kind is ObjectKind.VIEW or versions.get(one.oid) != one.version]
    keys = {one.key for one in written}
    superseded = [one for one in after if one.oid in ours and one.key in keys and one not in written]
    comment(connection, schema, [one for one in written if one.is_obsolete], None)
    comment(connection, schema, superseded, OBSOLETE_COMMENT)
    return superseded


def comment(connection: Connection, schema: str, objects: Iterable[Installed], text: str | None) -> None:
    """Set or remove the comment of each object."""
    for one in objects:
        connection.execute(sql.SQL("comment on {} is {}").format(_name(one, schema), sql.Literal(text)))


@contextmanager
def keeping_grants(connection: Connection, schema: str, shipped: AbstractSet[ObjectKey]) -> Generator[None]:
    """Undo what the block grants to roles, or revokes from them, on the marked objects.

    Privilege files address all objects of a schema, and then name only those that the release ships.
    """
    before = {one: _grants(connection, one) for one in droppable(read_installed(connection, schema), shipped)}
    yield
    for one, kept in before.items():
        target = _name(one, schema) if one.key.kind is ObjectKind.FUNCTION else sql.Identifier(schema, one.key.name)
        for privilege, role in kept ^ _grants(connection, one):
            statement = "grant {} on {} to {}" if (privilege, role) in kept else "revoke {} on {} from {}"
            connection.execute(sql.SQL(statement).format(sql.SQL(privilege), target, sql.Identifier(role)))


def _grants(connection: Connection, one: Installed) -> set[tuple[LiteralString, str]]:
    return set(connection.execute(_GRANTS, (str(one.key.kind), one.oid)))


def drop_obsolete(connection: Connection, schema: str, shipped: AbstractSet[ObjectKey]) -> None:
    """Drop the marked objects, dependents first, in the caller's transaction.

    Raises:
        UnsupportedDatabase: another object depends on one of them.
    """
    remaining = droppable(read_installed(connection, schema), shipped)
    while remaining:
        blocked: dict[Installed, psycopg.Error] = {}
        for one in remaining:
            try:
                with connection.transaction():
                    connection.execute(sql.SQL("drop {}").format(_name(one, schema)))
            except psycopg.errors.DependentObjectsStillExist as error:
                blocked[one] = error
        if len(blocked) == len(remaining):
            raise UnsupportedDatabase(
                f"The schema is upgraded, but the obsolete {remaining[0].sql_name(schema)} is in use, so no obsolete "
                "object was dropped. Change or drop what depends on it, then run the command again.",
                detail=blocked[remaining[0]].diag.message_detail or "",
            )
        remaining = tuple(blocked)


def _name(one: Installed, schema: str) -> sql.Composed:
    kind, arguments = (sql.SQL(cast("LiteralString", text)) for text in (str(one.key.kind), one.arguments))
    return sql.SQL("{} {}{}").format(kind, sql.Identifier(schema, one.key.name), arguments)  # the server quoted them
