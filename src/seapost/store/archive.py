"""Calls of `functions/archive/`: export, registration and restore."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import TYPE_CHECKING, Any, Final, NamedTuple
from uuid import UUID

import psycopg

from seapost.store.arrays import ByteaArray, TextArray, UuidArray
from seapost.store.calls import call

if TYPE_CHECKING:
    from seapost.model.delivery_set import ProjectionTarget

_BEGIN: Final = "select * from seapost.archive_begin_v1(%b, %b, %b, %b, %b)"
_RESTART: Final = "select seapost.archive_restart_v1(%b::int, %b, %b)"
_NAME: Final = "select seapost.archive_name_v1(%b::int, %b, %b, %b::text, %b)"
_MOVE: Final = "select seapost.archive_move_v1(%b, %b, %b, %b)"
_WRITE_OFF: Final = "select seapost.archive_write_off_v1(%b, %b, %b)"
_CHOOSE: Final = "select * from seapost.archive_choose_v1(%b::int, %b, %b::int, %b::bigint)"
_READ: Final = "select * from seapost.archive_read_v1(%b, %b)"
_ADD: Final = "select seapost.archive_add_v1(%b::int, %b::int, %b, %b::bigint, %b, %b, %b)"
_DEFINITIONS: Final = "select * from seapost.archive_definitions_v1(%b::int)"
_FILES: Final = "select * from seapost.archive_files_v1(%b::int)"
_SEAL: Final = "select seapost.archive_seal_v1(%b::int, %b, %b)"
_RESTORE_BEGIN: Final = "select seapost.archive_restore_begin_v1(%b)"
_DEFINE: Final = "select seapost.delivery_set_register_v1(%b, %b, %b)"
_RESTORE: Final = "select seapost.archive_restore_v1(%b, %b, %b, %b)"
_VIEW: Final = "select * from seapost.archive_view_v1(%b, %b)"
_APPROVE: Final = "select seapost.archive_approve_v1(%b, %b, %b)"
_LIST: Final = (
    "select archive_id, source_kind, source_id, location, started_at, sealed_at, registered_count, source_sha256,"
    " manifest_sha256, approved_at, approved_by, written_off_at, lost_count from seapost.archives order by archive_id"
)


class OpenArchive(NamedTuple):
    """An unsealed archive.

    Attributes:
        location: its URL or path.
        before: the cutoff; it takes older events.
        file_count, last_event_id: the position at which to resume; None before the first file.
    """

    archive_id: int
    source_id: str
    location: str
    before: datetime
    started_at: datetime
    file_count: int
    last_event_id: UUID | None


class Chosen(NamedTuple):
    """The next events to archive. `cursor` is the position at which to continue, or None at the end."""

    event_ids: list[UUID]
    cursor: UUID | None


class StoredEvent(NamedTuple):
    """An event with its history, as JSON that is not canonical."""

    event_id: UUID
    digest: bytes
    envelope: bytes
    facts: str


class StoredDefinition(NamedTuple):
    """A delivery set definition with the canonical bytes that its digest covers."""

    version: str
    schema_version: str
    algorithm: str
    digest: bytes
    candidate: bytes


class RegisteredFile(NamedTuple):
    """A registered archive file."""

    name: str
    size: int
    digest: bytes
    lines: int


class ArchiveRecord(NamedTuple):
    """An archive recorded in this database. `lost_events` had been purged when it was written off."""

    archive_id: int
    source_kind: str
    source_id: str
    location: str
    started_at: datetime
    sealed_at: datetime | None
    events: int
    source_sha256: str | None
    manifest_sha256: str | None
    approved_at: datetime | None
    approved_by: str | None
    written_off_at: datetime | None = None
    lost_events: int | None = None


class ViewRecord(NamedTuple):
    """A projection version's number of events, and the digest of each of its tables."""

    applied: int
    tables: list[dict[str, Any]]


def begin(
    connection: psycopg.Connection[Any], *, kind: str, before: datetime, source_id: str, location: str, actor: str
) -> OpenArchive:
    """Return the unsealed archive of this kind, or create one with this name."""
    [row] = call(connection, _BEGIN, (kind, before, source_id, location, actor))
    return OpenArchive(*row)


def restart(connection: psycopg.Connection[Any], *, archive_id: int, location: str, actor: str) -> None:
    """Discard the file list of an unsealed archive; its events must be written again."""
    call(connection, _RESTART, (archive_id, location, actor))


def name(
    connection: psycopg.Connection[Any],
    *,
    archive_id: int,
    source_id: str,
    location: str,
    unusable: str | None,
    actor: str,
) -> str:
    """The name to write under: `source_id` if nothing was written yet or its present name is `unusable`."""
    return call(connection, _NAME, (archive_id, source_id, location, unusable, actor))[0][0]


def choose(connection: psycopg.Connection[Any], *, archive_id: int, after: UUID, limit: int, size: int) -> Chosen:
    """Scan the next `limit` events and select those to archive, up to `size` bytes."""
    [row] = call(connection, _CHOOSE, (archive_id, after, limit, size))
    return Chosen(*row)


def read(connection: psycopg.Connection[Any], *, kind: str, event_ids: Sequence[UUID]) -> list[StoredEvent]:
    """These events with their history, in ID order."""
    return [StoredEvent(*row) for row in call(connection, _READ, (kind, UuidArray(event_ids)))]


def add(
    connection: psycopg.Connection[Any],
    *,
    archive_id: int,
    number: int,
    file: RegisteredFile,
    event_ids: Sequence[UUID],
    digests: Sequence[bytes],
) -> None:
    """Register a durable file with its events.

    Raises:
        ArchiveDiffers: an event differs from the stored one, is unfinished, or is in another archive.
        ArchiveClosed: another export has advanced the archive.
    """
    arguments = (archive_id, number, file.name, file.size, file.digest, UuidArray(event_ids), ByteaArray(digests))
    call(connection, _ADD, arguments)


def definitions(connection: psycopg.Connection[Any], *, archive_id: int) -> list[StoredDefinition]:
    """The delivery sets that routed the archive's events, by version."""
    return [StoredDefinition(*row) for row in call(connection, _DEFINITIONS, (archive_id,))]


def files(connection: psycopg.Connection[Any], *, archive_id: int) -> list[RegisteredFile]:
    """The files of an archive in their order."""
    return [RegisteredFile(*row) for row in call(connection, _FILES, (archive_id,))]


def seal(connection: psycopg.Connection[Any], *, archive_id: int, manifest: bytes, actor: str) -> None:
    """Seal an archive after its manifest is written.

    Raises:
        ArchiveDiffers: the manifest does not match the registered files.
    """
    call(connection, _SEAL, (archive_id, manifest, actor))


def archives(connection: psycopg.Connection[Any]) -> list[ArchiveRecord]:
    """Every archive of this database."""
    return [ArchiveRecord(*row) for row in call(connection, _LIST)]


def move(connection: psycopg.Connection[Any], *, source_id: str, digest: bytes, location: str, actor: str) -> None:
    """Record the location of the sealed archive with this manifest digest."""
    call(connection, _MOVE, (source_id, digest, location, actor))


def write_off(connection: psycopg.Connection[Any], *, source_id: str, reason: str, actor: str) -> int:
    """Declare a sealed archive lost, and return how many of its events were already purged."""
    return call(connection, _WRITE_OFF, (source_id, reason, actor))[0][0]


# Restoring, as the owner of the schema ------------------------------------------------------------------------


def restore_begin(connection: psycopg.Connection[Any], *, actor: str) -> None:
    """Mark an empty database as a restore target.

    Raises:
        NotForRestoring: it holds events or receipts.
    """
    call(connection, _RESTORE_BEGIN, (actor,))


def define(connection: psycopg.Connection[Any], *, candidate: bytes, source_release: str, actor: str) -> None:
    """Register a delivery set definition again, from its canonical bytes."""
    call(connection, _DEFINE, (candidate, source_release, actor))


def restore(
    connection: psycopg.Connection[Any],
    *,
    kind: str,
    event_ids: Sequence[UUID],
    envelopes: Sequence[bytes],
    facts: Sequence[str],
) -> None:
    """Restore events with their history.

    Raises:
        InvalidEnvelope, UnknownDeliverySet, NotForRestoring: nothing of the batch is stored.
    """
    call(connection, _RESTORE, (kind, UuidArray(event_ids), ByteaArray(envelopes), TextArray(facts)))


def view(connection: psycopg.Connection[Any], *, target: ProjectionTarget) -> ViewRecord | None:
    """Summarize a projection version; None if the database does not have it."""
    rows = call(connection, _VIEW, (target.name, target.version))
    return ViewRecord(*rows[0]) if rows else None


def approve(connection: psycopg.Connection[Any], *, source_id: str, evidence: bytes, approved_by: str) -> None:
    """Record the recovery baseline of a sealed archive.

    Raises:
        ArchiveDiffers: the evidence does not match the archive, or the drill failed.
        ArchiveClosed: the archive is not sealed.
    """
    call(connection, _APPROVE, (source_id, evidence, approved_by))
