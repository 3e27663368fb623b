"""Chooses the role that owns a schema, and builds the statements that restore its ownership after a restore."""

from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Final, NamedTuple

from psycopg import Connection

from seapost.database.installer.migrations import checksum_of
from seapost.database.installer.objects import ObjectKey, ObjectKind, SqlObject
from seapost.database.installer.state import SchemaState
from seapost.database.installer.tree import Roles, SchemaBundle
from seapost.model.errors import InvalidSetting

SINGLE_ROLE_CHECKSUM: Final = checksum_of("single-role mode")
"""Stored in place of the roles file's checksum, so that the mode survives a dump and restore."""

# Since PostgreSQL 16, membership does not imply SET ROLE, and CREATEROLE does not let a user join an existing role.
_MAY_SET: Final = "case when current_setting('server_version_num')::int < 160000 then 'member' else 'set' end"
_FACTS: Final = f"""
select u.rolname::text, u.rolsuper,
       u.rolsuper or coalesce(pg_has_role(o.oid, {_MAY_SET} || ', member with admin option'), false)
           or (u.rolcreaterole and (o.oid is null or current_setting('server_version_num')::int < 160000)),
       coalesce(pg_has_role(n.nspowner, 'usage'), has_database_privilege(d.oid, 'create')),
       s.rolname::text, coalesce(s.rolsuper, false), pg_get_userbyid(d.datdba)::text,
       pg_get_userbyid(p.proowner)::text, coalesce(has_function_privilege('public', p.oid, 'execute'), false),
       exists (select from aclexplode(n.nspacl) as a where pg_get_userbyid(a.grantee) = any(%(roles)s))
from pg_roles as u
join pg_database as d on d.datname = current_database()
left join pg_roles as o on o.rolname = %(owner)s
left join pg_namespace as n on n.nspname = %(schema)s
left join pg_roles as s on s.oid = n.nspowner
left join pg_proc as p on p.pronamespace = n.oid and p.proname = 'schema_migration_keep'
where u.rolname = current_user"""  # noqa: S608 - literals only

# Indexes, row types, array types and the sequences of columns follow their parent object.
_TRANSFERS: Final = """
select format('alter %%s %%s owner to %%I', replace(i.type, 'statistics object', 'statistics'), i.identity,
              %(owner)s::text)
from (select 0, n.tableoid, n.oid, n.oid, n.nspowner from pg_namespace as n
      union all
      select 1, c.tableoid, c.oid, c.relnamespace, c.relowner from pg_class as c
      where c.relkind in ('r', 'p', 'v', 'm') or (c.relkind = 'S' and not exists (
          select from pg_depend as d where (d.classid, d.objid) = (c.tableoid, c.oid) and d.deptype in ('a', 'i')))
      union all
      select 2, t.tableoid, t.oid, t.typnamespace, t.typowner from pg_type as t
      where t.typtype in ('d', 'e', 'r') or t.typrelid in (select c.oid from pg_class as c where c.relkind = 'c')
      union all
      select 3, p.tableoid, p.oid, p.pronamespace, p.proowner from pg_proc as p
      union all
      select 4, s.tableoid, s.oid, s.stxnamespace, s.stxowner from pg_statistic_ext as s
     ) as o (rank, catalog, oid, namespace, owner)
join pg_namespace as n on n.oid = o.namespace and n.nspname = %(schema)s
cross join pg_identify_object(o.catalog, o.oid, 0) as i
where pg_get_userbyid(o.owner) <> %(owner)s
order by o.rank, i.identity"""

# What `completeness_watch_v1` granted on the application's projection tables.
_PROJECTION_GRANTS: Final = """
select distinct format('grant %%s to %%I', g.privilege, %(owner)s::text)
from pg_trigger as t
join pg_proc as p on p.oid = t.tgfoid and p.proname = 'completeness_watched'
join pg_namespace as s on s.oid = p.pronamespace and s.nspname = %(schema)s
join pg_class as c on c.oid = t.tgrelid
join pg_namespace as n on n.oid = c.relnamespace
cross join lateral (values (format('usage on schema %%I', n.nspname), n.nspowner),
                           (format('select on %%I.%%I', n.nspname, c.relname), c.relowner)) as g (privilege, owner)
where pg_has_role(g.owner, 'usage')
order by 1"""

_USABLE_ROLE: Final = f"""
select r.rolname::text from pg_catalog.pg_roles as r
where r.rolname = %s and pg_catalog.pg_has_role(r.oid, {_MAY_SET}) and not exists (
    select from pg_catalog.pg_namespace as n
    where n.nspname = 'seapost' and pg_catalog.pg_get_userbyid(n.nspowner) <> 'seapost_owner')"""  # noqa: S608


class RoleMode(StrEnum):
    """How a schema's privileges are arranged."""

    SEPARATE = "separate"
    """A NOLOGIN role owns the schema, and each kind of process has a role with only the privileges it needs."""
    SINGLE = "single"
    """An existing role owns the schema and runs every process. No roles are created."""


@dataclass(frozen=True, slots=True)
class SchemaOwnership:
    """The role that owns a schema after a migration.

    Attributes:
        needs_repair: owners or privileges were lost in a restore, or the mode changes.
        repairs: statements that the connecting user runs before anything else.
    """

    mode: RoleMode
    owner: str
    needs_repair: bool = False
    repairs: tuple[str, ...] = ()


class _Facts(NamedTuple):
    user: str
    user_is_superuser: bool
    may_become_owner_role: bool
    may_own_schema: bool
    schema_owner: str | None
    schema_owner_is_superuser: bool
    database_owner: str
    objects_owner: str | None
    privileges_lost: bool
    roles_in_use: bool


def plan_ownership(
    connection: Connection, bundle: SchemaBundle, state: SchemaState, wanted: RoleMode | None
) -> SchemaOwnership:
    """Choose the mode and owner. Without `wanted`, an installed schema keeps its mode if the user can maintain it."""
    tree = bundle.tree
    if wanted is RoleMode.SINGLE and not tree.allows_single_role:
        raise InvalidSetting(f"roles: the schema {tree.schema} requires separate roles.")
    names = {"schema": tree.schema, "owner": tree.owner, "roles": sorted(bundle.roles.names)}
    facts = _Facts(*connection.execute(_FACTS, names).fetchall()[0])
    current = RoleMode.SINGLE if state.roles == SINGLE_ROLE_CHECKSUM else RoleMode.SEPARATE
    must_be_single = facts.may_own_schema and not (facts.may_become_owner_role or facts.roles_in_use)
    mode = wanted or (RoleMode.SINGLE if tree.allows_single_role and must_be_single else current)
    owner = tree.owner if mode is RoleMode.SEPARATE else _single_owner(facts, tree.owner)
    is_intact = mode is current and facts.schema_owner == facts.objects_owner == owner and not facts.privileges_lost
    if state.bootstrap is None or is_intact:
        return SchemaOwnership(mode, owner)
    names["owner"] = owner
    repairs = [str(row[0]) for query in (_TRANSFERS, _PROJECTION_GRANTS) for row in connection.execute(query, names)]
    if mode is RoleMode.SINGLE and (roles := sorted(bundle.roles.names - state.missing_roles)):
        repairs += _revokes(tree.schema, ", ".join(roles))
    return SchemaOwnership(mode, owner, needs_repair=True, repairs=tuple(repairs))


def _single_owner(facts: _Facts, owner_role: str) -> str:
    if facts.schema_owner is None or facts.schema_owner == owner_role:
        return facts.database_owner if facts.user_is_superuser else facts.user
    return facts.database_owner if facts.schema_owner_is_superuser else facts.schema_owner


def without_roles(bundle: SchemaBundle) -> SchemaBundle:
    """The files for single-role mode, which creates no roles and grants nothing."""
    text = "".join(f"{statement};\n" for statement in _revokes(bundle.tree.schema, "public"))
    private = SqlObject(ObjectKey(ObjectKind.PRIVILEGE, "single_role"), "privileges", text, checksum_of(text))
    objects = (*(one for one in bundle.objects if one.key.kind is not ObjectKind.PRIVILEGE), private)
    return replace(bundle, roles=Roles("", SINGLE_ROLE_CHECKSUM, frozenset()), objects=objects)


def _revokes(schema: str, roles: str) -> list[str]:
    targets = ("schema", "all tables in schema", "all sequences in schema", "all routines in schema")
    return [f"revoke all on {target} {schema} from {roles}" for target in targets]


def usable_role(connection: Connection, role: str) -> str | None:
    """One of Seapost's roles, or None if the database is in single-role mode or the user cannot assume the role."""
    return role if connection.execute(_USABLE_ROLE, (role,)).fetchone() else None
