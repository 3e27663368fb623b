"""Reads all catalog properties of one schema that a release determines, in one transaction."""

from dataclasses import dataclass
from typing import Final, LiteralString, TypeAlias

from psycopg import AsyncConnection

from seapost.database.doctor import access, catalog
from seapost.database.installer.tree import SchemaBundle

Json: TypeAlias = "bool | int | float | str | list[Json] | dict[str, Json] | None"
Properties: TypeAlias = dict[str, Json]
Parts: TypeAlias = dict[str, Properties]
Objects: TypeAlias = dict[str, Parts]
"""Object → part (empty for the object itself) → property → value."""

ANY_PARTITION: Final = "/*"
"""How a manifest names a partition of a table: `partition event/*`."""

_ASSIGNMENTS: Final = {"options": "option", "settings": "setting"}
"""The properties that are lists of `name=value`, and the label of one entry."""
_PLAIN_TEXT: Final = """
select set_config('search_path', 'pg_catalog, pg_temp', true), set_config('TimeZone', 'UTC', true),
       set_config('DateStyle', 'ISO, YMD', true), set_config('IntervalStyle', 'postgres', true),
       set_config('extra_float_digits', '1', true), set_config('quote_all_identifiers', 'off', true)"""
_QUERIES: Final[tuple[LiteralString, ...]] = (
    access.SCHEMA,
    access.ROLES,
    access.DEFAULT_PRIVILEGES,
    access.EVENT_TRIGGERS,
    catalog.RELATIONS,
    catalog.COLUMNS,
    catalog.CONSTRAINTS,
    catalog.INDEXES,
    catalog.TRIGGERS,
    catalog.ATTACHED,
    catalog.FUNCTIONS,
    catalog.TYPES,
)


@dataclass(frozen=True, slots=True)
class Partition:
    """One partition: its bound as PostgreSQL writes it, and its size."""

    name: str
    bound: str
    detaching: bool
    size_bytes: int

    @property
    def is_default(self) -> bool:
        """Whether it is the default partition."""
        return self.bound == "DEFAULT"


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The objects found; `partitions` lists those of each partitioned table, which may have none."""

    objects: Objects
    partitions: dict[str, tuple[Partition, ...]]


def parameters_of(bundle: SchemaBundle) -> dict[str, object]:
    """The parameters of every catalog query."""
    tree = bundle.tree
    return {"schema": tree.schema, "owner": tree.owner, "roles": sorted(bundle.roles.names)}


async def pin_output_settings(connection: AsyncConnection) -> None:
    """Pin the settings that affect how the server prints definitions and names, for the caller's transaction."""
    await connection.execute(_PLAIN_TEXT)


async def read_snapshot(connection: AsyncConnection, bundle: SchemaBundle) -> Snapshot:
    """Read the catalogs in the caller's transaction, after `pin_output_settings`."""
    parameters = parameters_of(bundle)
    objects: Objects = {}
    for query in _QUERIES:
        for name, part, properties in await (await connection.execute(query, parameters)).fetchall():
            objects.setdefault(name, {})[part] = _flattened(properties)
    partitions: dict[str, list[Partition]] = {}
    for table, name, bound, detaching, size in await (
        await connection.execute(catalog.PARTITIONED, parameters)
    ).fetchall():
        known = partitions.setdefault(table, [])
        if name is not None:
            known.append(Partition(name, bound or "", bool(detaching), int(size)))
    return Snapshot(objects, {table: tuple(known) for table, known in partitions.items()})


def _flattened(properties: Properties) -> Properties:
    """Make each grantee, option and setting a separate property, so that differences are reported individually."""
    shown: Properties = {}
    for name, value in properties.items():
        if name == "privileges" and isinstance(value, dict):
            shown |= {f"privileges of {holder}": rights for holder, rights in value.items()}
        elif name in _ASSIGNMENTS and isinstance(value, list):
            for assignment in map(str, value):
                key, _, setting = assignment.partition("=")
                shown[f"{_ASSIGNMENTS[name]} {key}"] = setting
        else:
            shown[name] = value
    return shown
