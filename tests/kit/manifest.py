"""Writes each `sql/manifest.json` from the catalogs of a freshly installed scratch database.

    python -m tests.kit.manifest

It uses a temporary embedded server. A test checks that other PostgreSQL versions produce the same file.
"""

import asyncio
import json
import sys
from collections.abc import Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Final, LiteralString

from psycopg import AsyncConnection, connect, sql

from oceanway.installation.databases import install
from oceanway.installation.doctor import KERNEL_GRANTS
from oceanway.installation.layout import Database
from oceanway.runtime.composition import trees_of
from orbit.store.schema import orbit_tree
from seapost.database.doctor.compare import compare
from seapost.database.doctor.manifest import FILE, MADE_AT_RUN_TIME, PREFIX
from seapost.database.doctor.snapshot import (
    ANY_PARTITION,
    Json,
    Objects,
    Parts,
    Snapshot,
    pin_output_settings,
    read_snapshot,
)
from seapost.database.installer import GuardLevel, migrate
from seapost.database.installer.tree import packaged_tree, read_tree
from seapost.model.errors import SeapostError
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


def write_manifest(
    number: int,
    snapshots: Mapping[GuardLevel, Snapshot],
    rows: Mapping[str, int] | None = None,
    restored: Mapping[str, Json] | None = None,
) -> str:
    """Serialize a manifest with one part per line, so that a diff shows what a change installs.

    Raises:
        SeapostError: strict lacks something that lean has, or the partitions of one table differ.
    """
    lean, strict = (_without_partitions(snapshots[level]) for level in (GuardLevel.LEAN, GuardLevel.STRICT))
    more: Objects = {}
    for name in lean.keys() | strict.keys():
        ours, theirs = lean.get(name, {}), strict.get(name, {})
        if gone := ours.keys() - theirs.keys():
            raise SeapostError(f"Guard level strict lacks {name} {min(gone)}, and the manifest has no form for that.")
        if changed := {part: properties for part, properties in theirs.items() if ours.get(part) != properties}:
            more[name] = changed
    sections = {"number": str(number), "rows": json.dumps(dict(rows or {}), sort_keys=True)}
    if restored:
        sections["restored"] = _block({name: json.dumps(value) for name, value in sorted(restored.items())})
    return _block(sections | {"lean": _lines(lean), "strict": _lines(more)}) + "\n"


def _without_partitions(snapshot: Snapshot) -> Objects:
    table_of = {f"{PREFIX}{one.name}": table for table, found in snapshot.partitions.items() for one in found}
    objects: Objects = {}
    for name, parts in snapshot.objects.items():
        table = table_of.get(name)
        shown = _family(name) if table is None else f"{PREFIX}{table}{ANY_PARTITION}"
        if objects.setdefault(shown, parts) != parts:
            raise SeapostError(f"All of {shown} must be alike, and {name} differs.")
    if "schema seapost" in objects and (absent := MADE_AT_RUN_TIME.keys() - objects.keys()):
        raise SeapostError(f"The database has no example of {min(absent)}.")
    return objects


def _family(name: str) -> str:
    return next((family for family, names in MADE_AT_RUN_TIME.items() if names.fullmatch(name)), name)


def _lines(objects: Objects) -> str:
    return _block({name: _block(_parts(parts)) for name, parts in sorted(objects.items())})


def _parts(parts: Parts) -> dict[str, str]:
    return {name: json.dumps(properties, sort_keys=True) for name, properties in sorted(parts.items())}


def _block(values: Mapping[str, str]) -> str:
    return (
        "{\n" + ",\n".join(f"{json.dumps(name)}: {text}" for name, text in values.items()) + "\n}" if values else "{}"
    )


def main() -> None:
    """Write the files."""
    with serve_databases(None) as server:
        for path, text in [(PATH, manifest_text(server)), *application_manifests(server)]:
            path.write_text(text, encoding="utf-8")
            sys.stdout.write(f"wrote {path.relative_to(ROOT)}\n")


if __name__ == "__main__":
    main()
