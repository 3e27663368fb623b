"""Reads and writes the installer's tables, `schema_migration` and `schema_object`.

They exist before any database function does, so this is the only Python module that writes rows directly. All
other tables are written by database functions.
"""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from importlib import resources
from typing import Final, LiteralString, cast

import psycopg
from psycopg import Connection, sql

from seapost.database.installer import _releases
from seapost.database.installer._releases import Release, Served, release_name
from seapost.database.installer.migrations import Migration, MigrationKey, checksum_of, read_sql
from seapost.database.installer.objects import ObjectKey, ObjectKind, SqlObject
from seapost.database.installer.obsolete import Installed, read_installed
from seapost.database.installer.tree import SchemaBundle, SqlTree
from seapost.model.commands import as_typed

BOOTSTRAP: Final = "bootstrap"
ROLES: Final = "roles"

_EXISTING: Final = """
select 'function' as kind, p.proname as name
from pg_catalog.pg_proc as p join pg_catalog.pg_namespace as n on n.oid = p.pronamespace
where n.nspname = %(schema)s
union
select 'view', c.relname
from pg_catalog.pg_class as c join pg_catalog.pg_namespace as n on n.oid = c.relnamespace
where n.nspname = %(schema)s and c.relkind in ('v', 'm')"""
_MIGRATIONS: Final = "select number, phase, name, checksum, release, finished_at is null as dirty from {}"
_OBJECTS: Final = "select kind, name, checksum from {}"
_RECORD_MIGRATION: Final = """
insert into {} as m (number, phase, name, checksum, release, finished_at)
values (%(number)s, %(phase)s, %(name)s, %(checksum)s, %(release)s,
        case when %(finished)s then clock_timestamp() end)
on conflict (number, phase) do update
set name = excluded.name, checksum = excluded.checksum, release = excluded.release,
    finished_at = excluded.finished_at"""
_RECORD_RESOLUTION: Final = """
insert into {} (number, phase, started_at, state, reason)
select m.number, m.phase, m.applied_at, %(state)s, %(reason)s
from {} as m
where m.number = %(number)s and m.phase = %(phase)s and m.finished_at is null"""
_END_MARKER: Final = """
update {} as m set finished_at = clock_timestamp()
where m.number = %(number)s and m.phase = %(phase)s and m.finished_at is null"""
_REMOVE_MARKER: Final = """
delete from {} as m
where m.number = %(number)s and m.phase = %(phase)s and m.finished_at is null"""
_RECORD_OBJECTS: Final = """
insert into {} as o (kind, name, checksum, release)
select u.kind, u.name, u.checksum, %(release)s
from unnest(%(kinds)s::text[], %(names)s::text[], %(checksums)s::text[]) as u (kind, name, checksum)
on conflict (kind, name) do update
set checksum = excluded.checksum, release = excluded.release, applied_at = clock_timestamp()"""
_FORGET_OBJECTS: Final = "delete from {} where kind = %(kind)s and name = any(%(names)s)"


@dataclass(frozen=True, slots=True)
class AppliedMigration:
    """One row of `schema_migration`; `dirty` means that it started and did not finish."""

    key: MigrationKey
    name: str
    checksum: str
    release: str
    dirty: bool

    @property
    def label(self) -> str:
        """File name without the extension, as recorded when it ran."""
        return f"{self.key.number:04d}_{self.name}.{self.key.phase}"


@dataclass(frozen=True, slots=True)
class SchemaState:
    """The installed state of one schema in one database.

    Attributes:
        bootstrap: checksum of the installer's own tables, None when they are missing.
        existing: the functions and views in the schema, including those the installer did not create.
        recorded: checksum under which each replaceable object was last applied.
        guard_level: as recorded in the database, None where the schema has no guard levels.
        missing_roles: roles of the roles file that this server does not have.
        installed: the views and each overload of the functions, unless another role owns them.
        served: the releases that can run on the schema, None if that was not recorded.
    """

    missing_roles: frozenset[str]
    bootstrap: str | None = None
    roles: str | None = None
    migrations: dict[MigrationKey, AppliedMigration] = field(default_factory=dict[MigrationKey, AppliedMigration])
    recorded: dict[ObjectKey, str] = field(default_factory=dict[ObjectKey, str])
    existing: frozenset[ObjectKey] = frozenset()
    guard_level: str | None = None
    installed: tuple[Installed, ...] = ()
    served: Served | None = None

    @property
    def is_fresh(self) -> bool:
        """Whether no migration was ever started."""
        return not self.migrations

    @property
    def number(self) -> int:
        """Number of the newest started migration; 0 if none."""
        return max((key.number for key in self.migrations), default=0)

    @property
    def release(self) -> Release:
        """The newest started migration, and the version that installed the functions."""
        return Release(self.number, self.served.newest.version if self.served else "")

    def serves_as_newer(self, bundle: SchemaBundle) -> bool:
        """Whether a newer release has migrated the schema, and this one can still run on it."""
        if self.served is None or (bundle.tree.stepwise and any(one.dirty for one in self.migrations.values())):
            return False
        if not bundle.release.precedes(self.release) or self.number > self.served.newest.number:
            return False
        return bundle.number >= self.served.oldest.number and not self.missing_functions(bundle)

    def missing_functions(self, bundle: SchemaBundle) -> list[str]:
        """The release's functions that were never created, or that a newer release has dropped."""
        return sorted(key.name for key in bundle.object_keys - self.existing if key.kind is ObjectKind.FUNCTION)


def bootstrap_text(tree: SqlTree, *, single_role: bool = False) -> str:
    """SQL of the installer's own tables for the schema of `tree`."""
    folder = resources.files("seapost.database.installer")
    text = read_sql(folder.joinpath("bootstrap.sql"))
    if single_role:  # default privileges would also apply to the functions that the application creates
        text = text.replace("alter default privileges revoke execute on functions from public;\n", "")
    if tree.stepwise:
        text = f"{text}\n{read_sql(folder.joinpath('stepwise.sql'))}"
    return text.replace("seapost.", f"{tree.schema}.")


def bootstrap_checksum(tree: SqlTree) -> str:
    """Checksum of `bootstrap_text`."""
    return checksum_of(bootstrap_text(tree))


def read_state(connection: Connection, tree: SqlTree, roles: Iterable[str]) -> SchemaState:
    """Read the state that planning needs, in the caller's transaction."""
    wanted = frozenset(roles)
    found = connection.execute("select rolname from pg_catalog.pg_roles where rolname = any(%s)", (list(wanted),))
    missing = wanted - {str(row[0]) for row in found}
    existing = _existing(connection, tree)
    if not _has_table(connection, tree, "schema_object"):
        return SchemaState(missing_roles=missing, existing=existing)
    bootstrap = roles_checksum = None
    recorded: dict[ObjectKey, str] = {}
    for kind, name, checksum in connection.execute(_on(_OBJECTS, tree, "schema_object")):
        if kind == BOOTSTRAP:
            bootstrap = str(checksum)
        elif kind == ROLES:
            roles_checksum = str(checksum)
        else:
            recorded[ObjectKey(ObjectKind(kind), name)] = str(checksum)
    return SchemaState(
        missing_roles=missing,
        bootstrap=bootstrap,
        roles=roles_checksum,
        migrations=_migrations(connection, tree),
        recorded=recorded,
        existing=existing,
        guard_level=_guard_level(connection, tree),
        installed=read_installed(connection, tree.schema),
        served=_releases.parse(connection.execute(_releases.READ, (tree.schema,)).fetchone()),
    )


def read_as_owner(connection: Connection, tree: SqlTree, roles: Iterable[str]) -> SchemaState:
    """Read the state as the owner of the installer's tables if possible, because no other role can read them."""
    with connection.transaction():
        _assume_owner(connection, tree)
        return read_state(connection, tree, roles)


def read_pause(connection: Connection, tree: SqlTree) -> tuple[str, str] | tuple[None, None]:
    """The reason and message of `database_hold_v1`. A schema that lacks it, or needs repair, has none."""
    function = sql.Identifier(tree.schema, "database_hold_v1")
    with suppress(psycopg.ProgrammingError), connection.transaction():
        _assume_owner(connection, tree)
        if connection.execute("select pg_catalog.to_regproc(%s)", (function.as_string(),)).fetchone() != (None,):
            for reason, message in connection.execute(sql.SQL("select * from {}()").format(function)):
                return reason, as_typed(message)
    return None, None


def _assume_owner(connection: Connection, tree: SqlTree) -> None:
    owner = installed_owner(connection, tree)
    with suppress(psycopg.errors.InsufficientPrivilege, psycopg.errors.InvalidParameterValue), connection.transaction():
        connection.execute(sql.SQL("set local role {}").format(sql.Identifier(owner)))


def installed_owner(connection: Connection, tree: SqlTree) -> str:
    """The owner of the installer's tables, or the tree's owner role if they do not exist."""
    row = connection.execute(
        "select tableowner from pg_catalog.pg_tables where schemaname = %s and tablename = 'schema_object'",
        (tree.schema,),
    ).fetchone()
    return tree.owner if row is None else str(row[0])


def _existing(connection: Connection, tree: SqlTree) -> frozenset[ObjectKey]:
    rows = connection.execute(_EXISTING, {"schema": tree.schema})
    return frozenset(ObjectKey(ObjectKind(kind), name) for kind, name in rows)


def _migrations(connection: Connection, tree: SqlTree) -> dict[MigrationKey, AppliedMigration]:
    found: dict[MigrationKey, AppliedMigration] = {}
    for number, phase, name, checksum, release, dirty in connection.execute(_on(_MIGRATIONS, tree, "schema_migration")):
        key = MigrationKey(number, 0 if phase == "pre" else 1)
        found[key] = AppliedMigration(key, name, checksum, release, dirty)
    return found


def _guard_level(connection: Connection, tree: SqlTree) -> str | None:
    if not _has_table(connection, tree, "guard_level"):
        return None
    row = connection.execute(_on("select level from {}", tree, "guard_level")).fetchone()
    return None if row is None else str(row[0])


def _has_table(connection: Connection, tree: SqlTree, table: str) -> bool:
    row = connection.execute(
        "select exists (select from pg_catalog.pg_class as c join pg_catalog.pg_namespace as n"
        " on n.oid = c.relnamespace where n.nspname = %s and c.relname = %s)",
        (tree.schema, table),
    ).fetchone()
    return row is not None and bool(row[0])


def record_migration(connection: Connection, tree: SqlTree, migration: Migration, *, finished: bool) -> None:
    """Record that `migration` finished or, without `finished`, write its dirty marker."""
    connection.execute(
        _on(_RECORD_MIGRATION, tree, "schema_migration"),
        {
            "number": migration.number,
            "phase": str(migration.phase),
            "name": migration.name,
            "checksum": migration.checksum,
            "release": release_name(),
            "finished": finished,
        },
    )


def record_resolution(connection: Connection, tree: SqlTree, key: MigrationKey, *, state: str, reason: str) -> bool:
    """Record an operator's resolution of a dirty migration; return False if it is not dirty.

    `applied` marks the migration finished, `reverted` deletes its row.
    """
    values = {"number": key.number, "phase": str(key.phase), "state": state, "reason": reason}
    resolution, marker = (sql.Identifier(tree.schema, table) for table in ("schema_resolution", "schema_migration"))
    if not connection.execute(sql.SQL(_RECORD_RESOLUTION).format(resolution, marker), values).rowcount:
        return False
    settle = _END_MARKER if state == "applied" else _REMOVE_MARKER
    connection.execute(sql.SQL(settle).format(marker), values)
    return True


def record_objects(connection: Connection, tree: SqlTree, objects: Iterable[SqlObject]) -> None:
    """Record the checksum of each applied object."""
    _record(connection, tree, {(str(one.key.kind), one.key.name): one.checksum for one in objects})


def record_bootstrap(connection: Connection, tree: SqlTree) -> None:
    """Record the version of the installer's tables."""
    _record(connection, tree, {(BOOTSTRAP, BOOTSTRAP): bootstrap_checksum(tree)})


def record_roles(connection: Connection, tree: SqlTree, checksum: str) -> None:
    """Record that the roles file with this checksum ran in this database."""
    _record(connection, tree, {(ROLES, ROLES): checksum})


def forget_objects(connection: Connection, tree: SqlTree, keys: Iterable[ObjectKey]) -> None:
    """Delete the records of these objects."""
    by_kind: dict[ObjectKind, list[str]] = {}
    for key in keys:
        by_kind.setdefault(key.kind, []).append(key.name)
    for kind, names in by_kind.items():
        connection.execute(_on(_FORGET_OBJECTS, tree, "schema_object"), {"kind": str(kind), "names": names})


def _record(connection: Connection, tree: SqlTree, checksums: Mapping[tuple[str, str], str]) -> None:
    """Record checksums by kind and name."""
    values = {
        "kinds": [kind for kind, _ in checksums],
        "names": [name for _, name in checksums],
        "checksums": list(checksums.values()),
        "release": release_name(),
    }
    connection.execute(_on(_RECORD_OBJECTS, tree, "schema_object"), values)


def _on(query: LiteralString, tree: SqlTree, table: str) -> sql.Composed:
    return sql.SQL(query).format(sql.Identifier(tree.schema, table))


def execute_text(connection: Connection, text: str, label: str) -> None:
    """Run the text of an SQL file; an error carries the file and line as a note.

    This is the only place that executes non-literal SQL; packaged files are trusted like code.
    """
    try:
        connection.execute(cast("LiteralString", text))
    except psycopg.Error as error:
        position = error.diag.statement_position
        line = "" if position is None else f", line {text.count(chr(10), 0, int(position)) + 1}"
        error.add_note(f"in {label}{line}")
        raise
