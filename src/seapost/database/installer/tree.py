"""Reads a tree of SQL files: Seapost's own, or an application's."""

import re
from dataclasses import dataclass
from functools import cache
from importlib.resources import files
from importlib.resources.abc import Traversable
from typing import Final

from seapost.database.installer._releases import Release, release_name
from seapost.database.installer.migrations import Migration, checksum_of, discover_migrations, read_sql
from seapost.database.installer.objects import ObjectKey, SqlObject, discover_objects

_IDENTIFIER: Final = re.compile(r"[a-z][a-z0-9_]{0,40}")
_ROLES: Final = "roles/roles.sql"
_SHAREABLE: Final = re.compile(r"roles/roles\.sql|(?:functions/\w+|views|privileges)/\w+\.sql")
_COMMENT: Final = re.compile(r"--[^\n]*")


@dataclass(frozen=True, slots=True)
class SqlTree:
    """A directory of SQL files, with the schema and NOLOGIN role that own their objects.

    `root` can contain `roles/roles.sql`, `migrations/`, `functions/<area>/`, `views/` and `privileges/`. All names in
    the files must be schema-qualified.

    Attributes:
        stepwise: mark each migration dirty, then run it in its own transaction, which clears the flag. An interrupted
            migration must be resolved with `resolve`. By default all migrations share one transaction.
        allows_single_role: the schema also works without its roles and privileges files, used by its owner alone.
        shared_root: a second directory with the same layout, for files that several trees install.
        shared_files: the paths below `shared_root` that this tree installs, such as `views/schema_versions.sql`.
            `THIS_SCHEMA` in their text is replaced with `schema`. Migrations cannot be shared.
        version: that of the package with these files, such as `1.2.0`. It orders releases with the same migrations.
    """

    root: Traversable
    schema: str = "seapost"
    owner: str = "seapost_owner"
    stepwise: bool = False
    allows_single_role: bool = False
    shared_root: Traversable | None = None
    shared_files: tuple[str, ...] = ()
    version: str = ""

    def __post_init__(self) -> None:
        for name in (self.schema, self.owner):
            if _IDENTIFIER.fullmatch(name) is None:
                raise ValueError(f"{name!r} is not a plain SQL identifier")
        if self.shared_files and self.shared_root is None:
            raise ValueError("shared_files requires shared_root")
        for path in self.shared_files:
            if _SHAREABLE.fullmatch(path) is None:
                raise ValueError(f"shared_files: {path!r} must be the roles file, a function, a view or privileges")


@dataclass(frozen=True, slots=True)
class Roles:
    """The cluster-wide roles file."""

    text: str
    checksum: str
    names: frozenset[str]


@dataclass(frozen=True, slots=True)
class SchemaBundle:
    """The contents of a tree, read once."""

    tree: SqlTree
    roles: Roles
    migrations: tuple[Migration, ...]
    objects: tuple[SqlObject, ...]

    @property
    def number(self) -> int:
        """Number of the newest migration; 0 when there is none."""
        return max((one.number for one in self.migrations), default=0)

    @property
    def release(self) -> Release:
        """What a database records about these files."""
        return Release(self.number, self.tree.version)

    @property
    def object_keys(self) -> frozenset[ObjectKey]:
        """The keys of the replaceable objects."""
        return frozenset(one.key for one in self.objects)


def packaged_tree() -> SqlTree:
    """Return the SQL tree that ships with Seapost."""
    return SqlTree(files("seapost").joinpath("sql"), allows_single_role=True, version=release_name())


@cache
def packaged_bundle() -> SchemaBundle:
    """The files that ship with Seapost, read once."""
    return read_tree(packaged_tree())


def read_tree(tree: SqlTree) -> SchemaBundle:
    """Read every file of `tree`; a missing folder counts as empty."""
    shared = _read_shared(tree)
    return SchemaBundle(
        tree=tree,
        roles=_read_roles(tree, shared.pop(_ROLES, None)),
        migrations=discover_migrations(tree.root),
        objects=discover_objects(tree.root, tree.schema, shared),
    )


def _read_shared(tree: SqlTree) -> dict[str, str]:
    root = tree.shared_root or tree.root
    return {path: read_sql(root.joinpath(path)).replace("THIS_SCHEMA", tree.schema) for path in tree.shared_files}


def _read_roles(tree: SqlTree, shared: str | None) -> Roles:
    file = tree.root.joinpath(_ROLES)
    if shared is not None and file.is_file():
        raise ValueError("two files define the roles")
    text = read_sql(file) if file.is_file() else shared or ""
    prefix = tree.owner.removesuffix("_owner")
    names = re.findall(rf"(?<![\w.]){re.escape(prefix)}_[a-z][a-z0-9_]*(?!\w|\s*\()", _COMMENT.sub("", text))
    return Roles(text=text, checksum=checksum_of(text), names=frozenset({*names, tree.owner}))
