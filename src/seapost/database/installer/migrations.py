"""Migrations: immutable numbered files, `migrations/NNNN_name.{pre,post}.sql`.

`pre` prepares the database for this release while the previous one still runs. `post` removes what only the
previous release needed, and runs on request. Header lines control how a file runs:

    -- transaction: off     statement by statement, outside a transaction (for a concurrent index)
    -- repeat: safe         the file can run again after an interruption
    -- rollback: off        earlier releases can no longer start, as after a `post` migration
    -- rollback: 0.13.0     only that release still can, if it was installed; this is the first migration after it
"""

import hashlib
import re
from dataclasses import dataclass
from enum import StrEnum
from importlib.resources.abc import Traversable
from typing import Final

from seapost.database.installer._releases import Release, Served

_FILE_NAME: Final = re.compile(r"(?P<number>\d{4})_(?P<name>[a-z][a-z0-9_]*)\.(?P<phase>pre|post)\.sql")
_HEADER: Final = re.compile(r"--\s*(transaction|repeat|rollback):\s*(\w+(?:\.\w+)*)")


class MigrationPhase(StrEnum):
    """Before or after the new release runs everywhere."""

    PRE = "pre"
    POST = "post"


@dataclass(frozen=True, slots=True, order=True)
class MigrationKey:
    """Identifies a migration. Keys sort in the order of application."""

    number: int
    rank: int  # pre before post

    @property
    def phase(self) -> MigrationPhase:
        """The phase that `rank` stands for."""
        return MigrationPhase.POST if self.rank else MigrationPhase.PRE


@dataclass(frozen=True, slots=True)
class Migration:
    """One migration file.

    Attributes:
        checksum: SHA-256 (hex) of the text with LF line endings.
        transactional: False runs it outside a transaction, under a dirty marker.
        repeatable: it can run again after an interruption; applies only when not transactional.
        ends_rollback: the schema no longer serves earlier releases.
        rolls_back_to: the only earlier release that it can still serve.
    """

    number: int
    name: str
    phase: MigrationPhase
    text: str
    checksum: str
    transactional: bool
    repeatable: bool
    ends_rollback: bool = False
    rolls_back_to: Release | None = None

    @property
    def key(self) -> MigrationKey:
        """The key under which the migration is recorded."""
        return MigrationKey(self.number, 0 if self.phase is MigrationPhase.PRE else 1)

    @property
    def label(self) -> str:
        """File name without the extension: `0003_moving.pre`."""
        return f"{self.number:04d}_{self.name}.{self.phase}"

    def oldest_served(self, served: Served, installing: Release) -> Release:
        """The oldest release that can start after this migration, on a schema that serves `served`."""
        last = self.rolls_back_to
        # By version alone: an interrupted upgrade has already raised the recorded number.
        if self.ends_rollback or (last and Release(last.number, served.newest.version).precedes(last)):
            return installing
        return last if last and served.oldest.precedes(last) else served.oldest


def read_sql(file: Traversable) -> str:
    """Read an SQL file, normalizing line endings to LF."""
    return file.read_bytes().decode("utf-8").replace("\r\n", "\n")


def checksum_of(text: str) -> str:
    """The checksum recorded for an SQL file."""
    return hashlib.sha256(text.encode()).hexdigest()


def discover_migrations(root: Traversable) -> tuple[Migration, ...]:
    """Read the migrations below `root` in the order of application.

    Raises:
        ValueError: a file name breaks the pattern, or two files share number and phase.
    """
    folder = root.joinpath("migrations")
    if not folder.is_dir():
        return ()
    found: dict[MigrationKey, Migration] = {}
    for file in folder.iterdir():
        if not file.name.endswith(".sql"):
            continue
        migration = _read_migration(file)
        if (other := found.get(migration.key)) is not None:
            raise ValueError(f"{migration.label} and {other.label} share a number and phase")
        found[migration.key] = migration
    return tuple(found[key] for key in sorted(found))


def _read_migration(file: Traversable) -> Migration:
    match = _FILE_NAME.fullmatch(file.name)
    if match is None:
        raise ValueError(f"{file.name} must be named NNNN_name.pre.sql or NNNN_name.post.sql")
    text = read_sql(file)
    headers: dict[str, str] = {}
    for line in text.splitlines():
        if not line.startswith("--"):
            break
        if (header := _HEADER.match(line)) is not None:
            headers[header.group(1)] = header.group(2)
    number, rollback = int(match["number"]), headers.get("rollback", "")
    return Migration(
        number=number,
        name=match["name"],
        phase=MigrationPhase(match["phase"]),
        text=text,
        checksum=checksum_of(text),
        transactional=headers.get("transaction") != "off",
        repeatable=headers.get("repeat") == "safe",
        ends_rollback=rollback == "off" or match["phase"] == MigrationPhase.POST,
        rolls_back_to=Release(number - 1, rollback) if rollback[:1].isdigit() else None,
    )
