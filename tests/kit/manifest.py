"""Writes each `sql/manifest.json` from the catalogs of a freshly installed scratch database.

    python -m tests.kit.manifest

It uses a temporary embedded server. A test checks that other PostgreSQL versions produce the same file.
"""

from __future__ import annotations

import asyncio
import json
import sys
from contextlib import contextmanager
from pathlib import Path
from typing import Final, LiteralString

from psycopg import AsyncConnection, connect, sql

from oceanway.cli.composition import trees_of
from oceanway.installation.databases import install
from oceanway.installation.doctor import KERNEL_GRANTS
from oceanway.installation.layout import Database
from orbit.store.schema import orbit_tree
from seapost.database.doctor.compare import compare
from seapost.database.doctor.manifest import FILE, write_manifest
from seapost.database.doctor.snapshot import Snapshot, pin_output_settings, read_snapshot
from seapost.database.installer import GuardLevel, migrate
from seapost.database.installer.tree import packaged_tree, read_tree
from seapost.testing.databases import serve_databases
from tests.kit.builders import BILLING, ROUTES, definition
from tests.kit.database import DatabaseServer
from tests.kit.hosting import restore
from tests.kit.tree import ROOT

PATH: Final[Path] = ROOT / "src" / "seapost" / "sql" / FILE
COMMAND: Final = "make manifest"


_EXAMPLES: Final[tuple[tuple[LiteralString, tuple[object, ...]], ...]] = (
    ("select seapost.delivery_set_register_v1(%s, 'example', 'example')", (definition("1", ROUTES),)),
    ("select seapost.backpressure_set_v1(%s, 1, 'refuse', 0, 'example')", (BILLING,)),
)
"""Calls that create one example of each object that functions create at run time."""


async def snapshot_of(dsn: str, tree=None) -> Snapshot:
    """Read the catalogs of one database with the example objects, which are then rolled back."""
    async with await AsyncConnection.connect(dsn) as connection:
        for statement, arguments in () if tree else _EXAMPLES:
            await connection.execute(statement, arguments)
        await pin_output_settings(connection)
        snapshot = await read_snapshot(connection, read_tree(tree or packaged_tree()))
        await connection.rollback()
        return snapshot


def manifest_text(server: DatabaseServer) -> str:
    """The manifest of this checkout, installed on `server`."""
    with _scratch(server, GuardLevel.LEAN) as lean, _scratch(server, GuardLevel.STRICT) as strict:
        snapshots = {
            GuardLevel.LEAN: asyncio.run(snapshot_of(lean)),
            GuardLevel.STRICT: asyncio.run(snapshot_of(strict)),
        }
        return write_manifest(read_tree(packaged_tree()).number, snapshots, _rows(lean, "seapost"))


def application_manifests(server):
    """Yield the path and text of Orbit's and OceanWay's generated files."""
    with _scratch(server, None) as dsn:
        migrate(dsn, tree=orbit_tree())
        yield from _manifests(server, dsn, [orbit_tree()])
    grants = {}
    for database in Database:
        with _scratch(server, GuardLevel.STRICT) as dsn:
            install(dsn, trees_of(database), None)
            yield from _manifests(server, dsn, trees_of(database))
            grants[database] = sorted(
                (name, part, holder, privileges)
                for name, parts in asyncio.run(snapshot_of(dsn)).objects.items()
                for part, properties in parts.items()
                for holder, privileges in properties.items()
                if holder.startswith("privileges of oceanway_")
            )
    yield KERNEL_GRANTS, json.dumps(grants).replace("], ", "],\n") + "\n"


def _manifests(server, dsn, trees):
    with _scratch(server, None) as copy:
        restore(dsn, copy)
        for tree in trees:
            original, copied = (asyncio.run(snapshot_of(one, tree)) for one in (dsn, copy))
            restored = {f"{one.subject}: {one.about}": one.found for one in compare(original.objects, copied.objects)}
            snapshots = dict.fromkeys(GuardLevel, original)
            yield tree.root / FILE, write_manifest(read_tree(tree).number, snapshots, _rows(dsn, tree.schema), restored)


def _rows(dsn, schema):
    tables = "select tablename from pg_tables where schemaname = %s and not starts_with(tablename, 'schema_')"
    with connect(dsn) as connection:
        return {
            table: count
            for (table,) in connection.execute(tables, (schema,))
            for (count,) in connection.execute(sql.SQL("select count(*) from {}").format(sql.Identifier(schema, table)))
            if count
        }


@contextmanager
def _scratch(server, level):
    database = server.create(level)
    try:
        yield database.dsn
    finally:
        server.drop(database)


def main() -> None:
    """Write the files."""
    with serve_databases(None) as server:
        for path, text in [(PATH, manifest_text(server)), *application_manifests(server)]:
            path.write_text(text, encoding="utf-8")
            sys.stdout.write(f"wrote {path.relative_to(ROOT)}\n")


if __name__ == "__main__":
    main()
