"""Recognizes single-role mode, and adapts the expected owners and privileges to it."""

from dataclasses import replace

import psycopg
from psycopg import AsyncConnection, sql

from seapost.database.doctor.finding import Finding, FindingKind
from seapost.database.doctor.manifest import Manifest
from seapost.database.doctor.snapshot import Objects, Properties, Snapshot
from seapost.database.installer.ownership import SINGLE_ROLE_CHECKSUM, RoleMode
from seapost.database.installer.tree import SchemaBundle, SqlTree


async def role_mode(connection: AsyncConnection, tree: SqlTree, owner: str) -> tuple[RoleMode, list[Finding]]:
    """The mode of a schema that belongs to `owner`, with a finding unless that is the owner role."""
    if owner == tree.owner:
        return RoleMode.SEPARATE, []
    query = sql.SQL("select checksum from {} where kind = 'roles'").format(sql.Identifier(tree.schema, "schema_object"))
    try:
        async with connection.transaction():
            row = await (await connection.execute(query)).fetchone()
    except psycopg.errors.InsufficientPrivilege, psycopg.errors.UndefinedTable:
        row = None
    if row == (SINGLE_ROLE_CHECKSUM,):
        text = f"single-role mode: {owner} owns the schema {tree.schema}, so every process can change its tables"
        return RoleMode.SINGLE, [Finding(FindingKind.WARNING, "role mode", text)]
    text = f"the schema {tree.schema} belongs to {owner}; after a restore without owners, migrating repairs it"
    return RoleMode.SEPARATE, [Finding(FindingKind.WARNING, "role mode", text)]


def for_single_role(
    manifest: Manifest, snapshot: Snapshot, bundle: SchemaBundle, owner: str
) -> tuple[Manifest, Snapshot]:
    """Expect `owner` everywhere and no grants. The server's roles, which other databases may use, are left out."""
    grants = {f"privileges of {role}" for role in bundle.roles.names}

    def adapted(properties: Properties) -> Properties:
        return {key: owner if key == "owner" else value for key, value in properties.items() if key not in grants}

    def local(objects: Objects) -> Objects:
        ignored = ("role ", f"default privileges of {bundle.tree.owner} ")
        return {name: parts for name, parts in objects.items() if not name.startswith(ignored)}

    expected = {
        level: {name: {part: adapted(one) for part, one in parts.items()} for name, parts in local(objects).items()}
        for level, objects in manifest.objects.items()
    }
    return replace(manifest, objects=expected), replace(snapshot, objects=local(snapshot.objects))
