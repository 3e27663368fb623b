"""The record of which release installed a schema, and of the oldest release that it still serves.

It is a comment on the installer's own function, so every role can read it in every schema without a grant. Older
releases read it: add fields, but never change one.
"""

import json
import re
from dataclasses import asdict, dataclass
from functools import cache
from importlib import metadata
from typing import Final

from psycopg import Connection, sql

READ: Final = """
select pg_catalog.obj_description(p.oid, 'pg_proc')
from pg_catalog.pg_proc as p join pg_catalog.pg_namespace as n on n.oid = p.pronamespace
where n.nspname = %s and p.proname = 'schema_migration_keep'"""


@cache
def release_name() -> str:
    """Version of the installed package, recorded with everything it applies."""
    try:
        return metadata.version("seapost")
    except metadata.PackageNotFoundError:
        return "unknown"


@dataclass(frozen=True, slots=True)
class Release:
    """A release's newest migration, and its version if that is known."""

    number: int
    version: str

    def precedes(self, other: Release) -> bool:
        """The version decides between releases with the same migrations. A suffix such as `.dev0` is ignored."""
        ours, theirs = (re.match(r"\d+(\.\d+)*", one.version) for one in (self, other))
        if self.number != other.number or not ours or not theirs:
            return self.number < other.number
        return [*map(int, ours[0].split("."))] < [*map(int, theirs[0].split("."))]

    def __str__(self) -> str:
        return f"{self.version} (migration {self.number:04d})" if self.version else f"{self.number:04d}"


@dataclass(frozen=True, slots=True)
class Served:
    """The range of releases that can run on a schema."""

    oldest: Release
    newest: Release


def parse(row: tuple[str | None, ...] | None) -> Served | None:
    """The result of `READ`. There is no record after release 0.5 or earlier, or after a restore without comments."""
    try:
        found = json.loads(row[0] if row and row[0] else "")
        return Served(*(Release(found[end]["number"], found[end]["version"]) for end in ("oldest", "newest")))
    except ValueError, KeyError, TypeError:
        return None


def record(connection: Connection, schema: str, served: Served) -> None:
    """Replace the record, in the caller's transaction."""
    function = sql.Identifier(schema, "schema_migration_keep")
    connection.execute(sql.SQL("comment on function {}() is {}").format(function, json.dumps(asdict(served))))
