"""Replaceable objects: functions, views and privileges, one per file, reapplied when the file changes.

The path gives the name: `functions/delivery/claim_v5.sql` is `delivery_claim_v5`. Function bodies are
validated together at the end, so functions can be created in any order. Views are created after the
functions, in dependency order.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass
from enum import StrEnum
from importlib.resources.abc import Traversable
from typing import Final

from seapost.database.installer.migrations import checksum_of, read_sql

FIRST_AREAS: Final = ("guard", "clock", "contracts")
"""Areas that migrations may call in triggers, defaults and constraints; missing ones are created before them."""
_FILE_NAME: Final = re.compile(r"([a-z][a-z0-9_]*)\.sql")


class ObjectKind(StrEnum):
    """The three kinds of replaceable files."""

    FUNCTION = "function"
    VIEW = "view"
    PRIVILEGE = "privilege"


@dataclass(frozen=True, slots=True)
class ObjectKey:
    """Identifies a replaceable object within its schema."""

    kind: ObjectKind
    name: str


@dataclass(frozen=True, slots=True)
class SqlObject:
    """One replaceable file."""

    key: ObjectKey
    area: str
    text: str
    checksum: str

    @property
    def label(self) -> str:
        """Kind and name, for reports and errors."""
        return f"{self.key.kind} {self.key.name}"

    @property
    def comes_first(self) -> bool:
        """Whether migrations may need this function."""
        return self.area in FIRST_AREAS


@dataclass(frozen=True, slots=True)
class ObjectChanges:
    """What must be done to the replaceable objects of one database.

    Attributes:
        dropped_views: names, dependents before what they depend on.
        created_views: changed and missing views and their dependents, in dependency order.
        privileges: all privilege files if anything changes (a new view has no grants yet), else none.
    """

    functions: tuple[SqlObject, ...] = ()
    dropped_views: tuple[str, ...] = ()
    created_views: tuple[SqlObject, ...] = ()
    privileges: tuple[SqlObject, ...] = ()

    @property
    def is_empty(self) -> bool:
        """Whether every object is current."""
        return not (self.functions or self.dropped_views or self.created_views or self.privileges)

    def __iter__(self) -> Iterator[SqlObject]:
        yield from self.functions
        yield from self.created_views
        yield from self.privileges


def discover_objects(root: Traversable, schema: str, shared: Mapping[str, str] | None = None) -> tuple[SqlObject, ...]:
    """Read the replaceable files below `root`, add the `shared` texts by path, and sort all in order of application.

    Raises:
        ValueError: a file name is invalid, two files define the same name, or views have a circular dependency.
    """
    folders = [*(f"functions/{area.name}" for area in _folders(root.joinpath("functions"))), "views", "privileges"]
    texts = [(f"{folder}/{file.name}", read_sql(file)) for folder in folders for file in _files(root.joinpath(folder))]
    objects = [_object(path, text) for path, text in sorted([*texts, *(shared or {}).items()])]
    functions, views, privileges = ([one for one in objects if one.key.kind is kind] for kind in ObjectKind)
    functions.sort(key=lambda one: (_area_rank(one.area), one.area, one.key.name))
    seen: set[ObjectKey] = set()
    for one in objects:
        if one.key in seen:
            raise ValueError(f"two files define the {one.label}")
        seen.add(one.key)
    return (*functions, *in_dependency_order(views, schema), *privileges)


def changes(
    shipped: Sequence[SqlObject],
    *,
    recorded: Mapping[ObjectKey, str],
    existing: AbstractSet[ObjectKey],
    schema: str,
) -> ObjectChanges:
    """Compare the files with a database, given the `recorded` checksums and the `existing` objects."""

    def is_current(one: SqlObject) -> bool:
        is_there = one.key.kind is ObjectKind.PRIVILEGE or one.key in existing
        return is_there and recorded.get(one.key) == one.checksum

    stale = [one for one in shipped if not is_current(one)]
    if not stale:
        return ObjectChanges()
    views = [one for one in shipped if one.key.kind is ObjectKind.VIEW]
    rebuilt = _with_dependents({one.key.name for one in stale if one.key.kind is ObjectKind.VIEW}, views, schema)
    return ObjectChanges(
        functions=tuple(one for one in stale if one.key.kind is ObjectKind.FUNCTION),
        dropped_views=tuple(one.key.name for one in reversed(views) if one.key.name in rebuilt and one.key in existing),
        created_views=tuple(one for one in views if one.key.name in rebuilt),
        privileges=tuple(one for one in shipped if one.key.kind is ObjectKind.PRIVILEGE),
    )


def in_dependency_order(views: Iterable[SqlObject], schema: str) -> tuple[SqlObject, ...]:
    """Sort views so that each follows those it references; ties are alphabetical."""
    remaining = {one.key.name: one for one in sorted(views, key=lambda one: one.key.name)}
    ordered: list[SqlObject] = []
    while remaining:
        free = [one for name, one in remaining.items() if not (_names(one, remaining, schema) - {name})]
        if not free:
            raise ValueError(f"the views {', '.join(remaining)} have a circular dependency")
        for one in free:
            ordered.append(one)
            del remaining[one.key.name]
    return tuple(ordered)


def _with_dependents(changed: set[str], views: Sequence[SqlObject], schema: str) -> set[str]:
    """The changed views and their dependents; `views` are in dependency order."""
    rebuilt = set(changed)
    for one in views:
        if _names(one, rebuilt, schema):
            rebuilt.add(one.key.name)
    return rebuilt


def _names(view: SqlObject, candidates: Iterable[str], schema: str) -> set[str]:
    """The candidates that the text of `view` mentions with their schema."""
    mentioned = set(re.findall(rf"\b{re.escape(schema)}\.([a-z_][a-z0-9_]*)", view.text))
    return mentioned & set(candidates)


def _area_rank(area: str) -> int:
    return FIRST_AREAS.index(area) if area in FIRST_AREAS else len(FIRST_AREAS)


def _folders(folder: Traversable) -> list[Traversable]:
    if not folder.is_dir():
        return []
    return sorted((one for one in folder.iterdir() if one.is_dir()), key=lambda one: one.name)


def _files(folder: Traversable) -> list[Traversable]:
    if not folder.is_dir():
        return []
    return sorted((one for one in folder.iterdir() if one.name.endswith(".sql")), key=lambda one: one.name)


def _object(path: str, text: str) -> SqlObject:
    *folders, file_name = path.split("/")
    match = _FILE_NAME.fullmatch(file_name)
    if match is None:
        raise ValueError(f"{file_name} must be named like an SQL object: lower-case letters, digits and underscores")
    key = ObjectKey(ObjectKind(folders[0].removesuffix("s")), "_".join([*folders[1:], match.group(1)]))
    return SqlObject(key=key, area=folders[-1], text=text, checksum=checksum_of(text))
