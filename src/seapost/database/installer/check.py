"""Startup check that the database schema matches this release."""

from collections.abc import Iterable
from typing import Final

from psycopg import AsyncConnection, Connection, sql

from seapost.database.advice import schema_missing
from seapost.database.installer import _releases
from seapost.database.installer.migrations import MigrationKey, MigrationPhase
from seapost.database.installer.objects import ObjectKey, ObjectKind
from seapost.database.installer.plan import refuse_changed, refuse_gap, refuse_newer, without_rows
from seapost.database.installer.state import AppliedMigration, SchemaState
from seapost.database.installer.tree import SchemaBundle, SqlTree, packaged_bundle, read_tree
from seapost.model.errors import SchemaMissing

_VIEW_EXISTS: Final = """
select exists (
    select from pg_catalog.pg_class as c join pg_catalog.pg_namespace as n on n.oid = c.relnamespace
    where n.nspname = %s and c.relname = 'schema_versions')"""
_FUNCTIONS: Final = """
select p.proname::text
from pg_catalog.pg_proc as p join pg_catalog.pg_namespace as n on n.oid = p.pronamespace
where n.nspname = %s"""


def _versions(tree: SqlTree) -> sql.Composed:
    return sql.SQL("select number, phase, name, checksum, release, finished_at is null from {}").format(
        sql.Identifier(tree.schema, "schema_versions")
    )


def _bundle(tree: SqlTree | SchemaBundle | None) -> SchemaBundle:
    if isinstance(tree, SchemaBundle):
        return tree
    return packaged_bundle() if tree is None else read_tree(tree)


def check_schema(connection: Connection, *, tree: SqlTree | SchemaBundle | None = None) -> None:
    """Check that the database schema matches this release. Any Seapost role can call this (F62).

    `tree` defaults to Seapost's own SQL. For repeated checks, pass the result of `read_tree`.

    Raises:
        SchemaMissing: the schema, a `pre` migration or a function of this release is missing.
        SchemaNewer: a newer release has migrated the database, and it no longer serves this one.
        MigrationChanged: the migration history differs from this release's.
    """
    bundle = _bundle(tree)
    schema = bundle.tree.schema
    row = connection.execute(_VIEW_EXISTS, (schema,)).fetchone()
    if row is None or not row[0]:
        raise SchemaMissing(schema_missing())
    versions = connection.execute(_versions(bundle.tree)).fetchall()
    functions = connection.execute(_FUNCTIONS, (schema,)).fetchall()
    _validate(bundle, _history(versions, functions, connection.execute(_releases.READ, (schema,)).fetchone()))


async def check_schema_async(connection: AsyncConnection, *, tree: SqlTree | SchemaBundle | None = None) -> None:
    """The asynchronous form of `check_schema`."""
    bundle = _bundle(tree)
    schema = bundle.tree.schema
    row = await (await connection.execute(_VIEW_EXISTS, (schema,))).fetchone()
    if row is None or not row[0]:
        raise SchemaMissing(schema_missing())
    _validate(bundle, await read_history_async(connection, bundle.tree))


async def read_history_async(connection: AsyncConnection, tree: SqlTree) -> SchemaState:
    """Read the applied migrations through the view that every Seapost role can read."""
    versions = await (await connection.execute(_versions(tree))).fetchall()
    functions = await (await connection.execute(_FUNCTIONS, (tree.schema,))).fetchall()
    return _history(versions, functions, await (await connection.execute(_releases.READ, (tree.schema,))).fetchone())


def _history(
    rows: Iterable[tuple[int, str, str, str, str, bool]],
    functions: Iterable[tuple[str]],
    served: tuple[str | None, ...] | None,
) -> SchemaState:
    migrations: dict[MigrationKey, AppliedMigration] = {}
    for number, phase, name, checksum, release, dirty in rows:
        key = MigrationKey(number, 0 if phase == MigrationPhase.PRE else 1)
        migrations[key] = AppliedMigration(key, name, checksum, release, dirty)
    existing = frozenset(ObjectKey(ObjectKind.FUNCTION, name) for (name,) in functions)
    return SchemaState(frozenset(), existing=existing, migrations=migrations, served=_releases.parse(served))


def _validate(bundle: SchemaBundle, state: SchemaState) -> None:
    if state.is_fresh and bundle.migrations:
        raise SchemaMissing(without_rows(bundle))
    refuse_newer(bundle, state)
    refuse_changed(bundle, state)
    refuse_gap(bundle, state)
    for migration in bundle.migrations:
        if migration.phase is MigrationPhase.PRE:
            applied = state.migrations.get(migration.key)
            if applied is None or applied.dirty:
                raise SchemaMissing(schema_missing(), detail=f"migration {migration.label} is missing")
    if missing := state.missing_functions(bundle):
        raise SchemaMissing(schema_missing(), detail=f"function {missing[0]} is missing")
