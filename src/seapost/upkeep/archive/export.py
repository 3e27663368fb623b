"""`archive run`: exports old, finished events to an archive, one file at a time.

For each file it selects, reads, writes and registers the events. A file is durable before its events are registered,
and they are registered before the next file starts, so an interrupted run resumes after the last registered file. A
file's name contains its digest, so leftovers of a killed run cause no conflict. The files of an unsealed archive are
written again if they are missing or the location has changed.

No file is ever replaced. An archive gets its name just before its first file, so a copy of the database writes
elsewhere. If the copy was made during an export, the first to write the manifest keeps the directory, and the other
starts again under a new name.

Every statement is its own transaction, so there is no long snapshot. Memory is bounded by one file.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from hashlib import sha256
from typing import Any, Final
from uuid import UUID, uuid4

import psycopg

from seapost.contracts.archive import ArchivedDefinition, ArchiveFile, ArchiveManifest, SourceDigest, SourceKind
from seapost.contracts.digest import ALGORITHM
from seapost.contracts.envelope_reader import open_envelope
from seapost.contracts.identifiers import write_timestamp
from seapost.model.errors import ArchiveUnreadable
from seapost.store import archive as store
from seapost.store.archive import OpenArchive, RegisteredFile, StoredDefinition, StoredEvent
from seapost.store.projection_feed import FIRST
from seapost.upkeep.archive.lines import DEFINITIONS, MANIFEST, MemberDigest, compressed, line_of, parts_of
from seapost.upkeep.archive.reading import lines_of
from seapost.upkeep.archive.storage import FileTaken, Storage

KINDS: Final[tuple[SourceKind, ...]] = ("event", "accepted_event")
SCAN: Final = 5_000
CHUNK_BYTES: Final = 16_777_216
FILE_EVENTS: Final = 5_000
FILE_BYTES: Final = 67_108_864
FILES_MAX: Final = 2_000
"""Per archive; the remaining events go into the next one."""


@dataclass(frozen=True, slots=True)
class Sealed:
    """A complete archive.

    Attributes:
        size: the total size of its files in bytes.
    """

    kind: str
    source_id: str
    location: str
    events: int
    size: int
    manifest_sha256: str


@dataclass(slots=True)
class _Draft:
    """The file being assembled."""

    lines: list[bytes] = field(default_factory=list[bytes])
    event_ids: list[UUID] = field(default_factory=list[UUID])
    digests: list[bytes] = field(default_factory=list[bytes])
    size: int = 0

    def add(self, events: Sequence[StoredEvent]) -> None:
        for event in events:
            line = line_of(event.envelope, event.facts)
            self.lines.append(line)
            self.event_ids.append(event.event_id)
            self.digests.append(event.digest)
            self.size += len(line)

    @property
    def is_full(self) -> bool:
        return len(self.lines) >= FILE_EVENTS or self.size >= FILE_BYTES


class Export:
    """Exports either appended or accepted events to archives.

    Args:
        connection: in autocommit mode, with the `seapost_keeper` role.
        root: the parent location. Each archive gets its own directory.
        before: only fully delivered events older than this are exported.
        progress: called with the event count of each file written.
    """

    def __init__(
        self,
        connection: psycopg.Connection[Any],
        root: Storage,
        *,
        kind: SourceKind,
        before: datetime,
        actor: str,
        progress: Callable[[int], None] | None = None,
    ) -> None:
        self._connection = connection
        self._root = root
        self._kind: SourceKind = kind
        self._before = before
        self._actor = actor
        self._progress = progress
        self._name = ""

    def run(self) -> list[Sealed]:
        """Export all eligible events.

        Raises:
            ArchiveClosed: another export is writing the same archive.
            ArchiveDiffers: the written data does not match the database.
        """
        done: list[Sealed] = []
        while (sealed := self._next()) is not None:
            done.append(sealed)
        return done

    def _next(self) -> Sealed | None:
        """Write or resume one archive; None if there is nothing to write."""
        archive = self._begin()
        if archive.file_count and not self._has_files(archive, self._root.inside(archive.source_id)):
            store.restart(
                self._connection, archive_id=archive.archive_id, location=self._root.location, actor=self._actor
            )
            archive = self._begin()
        try:
            return self._write(archive)
        except FileTaken, ArchiveUnreadable:
            unusable = self._begin()
            self._named(unusable, unusable=unusable.source_id)
            return self._write(self._begin())

    def _write(self, archive: OpenArchive) -> Sealed | None:
        for number, draft in enumerate(self._drafts(archive), start=archive.file_count + 1):
            if number == 1:
                archive = self._named(archive)
            self._write_file(archive, self._root.inside(archive.source_id), number, draft)
        files = store.files(self._connection, archive_id=archive.archive_id)
        return self._seal(archive, self._root.inside(archive.source_id), files) if files else None

    def _named(self, archive: OpenArchive, unusable: str | None = None) -> OpenArchive:
        name = store.name(
            self._connection,
            archive_id=archive.archive_id,
            source_id=self._name,
            location=self._root.location,
            unusable=unusable,
            actor=self._actor,
        )
        return archive._replace(source_id=name)

    def _begin(self) -> OpenArchive:
        self._name = f"{self._kind.replace('_', '-')}s-{self._before:%Y%m%d}-{uuid4().hex[:12]}"
        return store.begin(
            self._connection,
            kind=self._kind,
            before=self._before,
            source_id=self._name,
            location=self._root.location,
            actor=self._actor,
        )

    def _has_files(self, archive: OpenArchive, storage: Storage) -> bool:
        """Whether the registered files still exist at this run's location."""
        if archive.location != storage.location:
            return False
        files = store.files(self._connection, archive_id=archive.archive_id)
        return all(storage.size(file.name) == file.size for file in files)

    def _drafts(self, archive: OpenArchive) -> Iterator[_Draft]:
        number, after, draft = archive.file_count, archive.last_event_id or FIRST, _Draft()
        while number < FILES_MAX:
            chosen = store.choose(
                self._connection, archive_id=archive.archive_id, after=after, limit=SCAN, size=CHUNK_BYTES
            )
            if chosen.event_ids:
                draft.add(store.read(self._connection, kind=self._kind, event_ids=chosen.event_ids))
            if draft.is_full or (draft.lines and chosen.cursor is None):
                number += 1
                yield draft
                draft = _Draft()
            if chosen.cursor is None:
                return
            after = chosen.cursor

    def _write_file(self, archive: OpenArchive, storage: Storage, number: int, draft: _Draft) -> None:
        data = compressed(draft.lines)
        digest = sha256(data).digest()
        name = f"events-{number:06d}-{digest.hex()[:16]}.jsonl.zst"
        storage.write(name, data)
        store.add(
            self._connection,
            archive_id=archive.archive_id,
            number=number,
            file=RegisteredFile(name, len(data), digest, len(draft.lines)),
            event_ids=draft.event_ids,
            digests=draft.digests,
        )
        if self._progress is not None:
            self._progress(len(draft.lines))

    def _seal(self, archive: OpenArchive, storage: Storage, files: Sequence[RegisteredFile]) -> Sealed:
        """Read all files back, write the manifest, and have the database compare it with the registered files."""
        written = [
            ArchiveFile(name=file.name, bytes=file.size, sha256=file.digest.hex(), lines=file.lines) for file in files
        ]
        members = MemberDigest()
        for file in written:
            for line in lines_of(storage, file):
                envelope, _ = parts_of(line)
                members.add(UUID(open_envelope(envelope).event_id), sha256(envelope).digest())
        definitions = store.definitions(self._connection, archive_id=archive.archive_id)
        if definitions:
            data = compressed([one.candidate for one in definitions])
            storage.write(DEFINITIONS, data)
            written.append(
                ArchiveFile(name=DEFINITIONS, bytes=len(data), sha256=sha256(data).hexdigest(), lines=len(definitions))
            )
        manifest = ArchiveManifest(
            source_kind=self._kind,
            source_id=archive.source_id,
            source_digest=SourceDigest(sha256=members.hexdigest()),
            count=members.count,
            definition_quads=[_quad(one) for one in definitions],
            created_at=write_timestamp(archive.started_at),
            files=written,
        )
        text = manifest.canonical()
        storage.write(MANIFEST, text)
        store.seal(self._connection, archive_id=archive.archive_id, manifest=text, actor=self._actor)
        size = sum(file.bytes for file in written)
        return Sealed(self._kind, archive.source_id, storage.location, members.count, size, sha256(text).hexdigest())


def _quad(definition: StoredDefinition) -> ArchivedDefinition:
    return ArchivedDefinition(
        delivery_set_version=definition.version,
        delivery_set_definition_schema_version=definition.schema_version,
        delivery_set_definition_digest_algorithm_version=ALGORITHM,
        delivery_set_definition_digest=definition.digest.hex(),
    )
