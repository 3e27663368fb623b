"""`archive drill`: tests that archives can be restored, in an empty database (RET-07, TST-43).

It installs the schema, registers the delivery sets and restores every event with its history. It then reads each event
with the statement that exported it, and the line must be identical: envelope, deliveries, attempts, acknowledgements
and receipts. Projections are built from the archives and compared with the live ones. An interrupted drill cannot be
resumed; the next one starts in a new database.
"""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Callable, Generator, Sequence
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final
from uuid import UUID

import psycopg

from seapost.contracts.archive import (
    DrilledArchive,
    DrilledProjection,
    DrilledTable,
    RestoreDrillEvidence,
    SourceDigest,
)
from seapost.contracts.envelope_reader import open_envelope
from seapost.contracts.identifiers import write_timestamp
from seapost.database.embedded import EmbeddedServer
from seapost.database.installer import migrate
from seapost.database.installer.ownership import usable_role
from seapost.database.pool import part_dsn
from seapost.database.sessions import SessionOptions, connect
from seapost.model.errors import ArchiveUnreadable, NotReady, SeapostError
from seapost.projections.batch_reader import Poisoned
from seapost.projections.rebuild import Rebuild, RebuildSettings
from seapost.store import archive as store
from seapost.store.archive import ViewRecord
from seapost.telemetry.error_details import location_of
from seapost.upkeep.archive.lines import MemberDigest, line_of, parts_of
from seapost.upkeep.archive.reading import Archive
from seapost.upkeep.archive.source import ArchiveSource
from seapost.upkeep.archive.verify import verify

if TYPE_CHECKING:
    from seapost.projections.projection import Projection

BATCH: Final = 1_000
ROLE: Final = "seapost_consumer"
RELEASE: Final = "restore drill"
FOLDER: Final = "seapost-drill-"


class Drill:
    """A test restore of archives into an empty database.

    Args:
        dsn: the empty database, with a user that can install the schema.
        runtime: name and version of this release, recorded in the evidence.
        projections: the projection versions to build from the archives.
        running: the state of those versions in the live database, by name and version. None skips the comparison.
    """

    def __init__(
        self,
        archives: Sequence[Archive],
        dsn: str,
        *,
        actor: str,
        runtime: str,
        projections: Sequence[Projection] = (),
        running: Callable[[Projection], ViewRecord | None] | None = None,
        progress: Callable[[int], None] | None = None,
    ) -> None:
        self._archives = archives
        self._dsn = dsn
        self._actor = actor
        self._runtime = runtime
        self._projections = projections
        self._running = running
        self._progress = progress

    def run(self) -> RestoreDrillEvidence:
        """Restore, read again, compare, and build the projections.

        Raises:
            NotForRestoring: the database is not empty.
            ArchiveUnreadable: an archive is damaged.
        """
        started = datetime.now(UTC)
        for archive in self._archives:
            if faults := verify(archive.storage).faults:
                raise ArchiveUnreadable(f"{archive.storage.location}: {faults[0].file}: {faults[0].problem}")
        migrate(self._dsn)
        with connect(
            part_dsn(self._dsn, "drill"), SessionOptions(pin_search_path=False), autocommit=True
        ) as connection:
            store.restore_begin(connection, actor=self._actor)
            candidates = {text for archive in self._archives for text in archive.definitions()}
            for candidate in sorted(candidates):
                store.define(connection, candidate=candidate, source_release=RELEASE, actor=self._actor)
            archives = [self._restore(connection, archive) for archive in self._archives]
            projections = [self._build(connection, projection) for projection in self._projections]
        is_good = all(one.differences == 0 for one in archives) and all(map(_matches_live, projections))
        return RestoreDrillEvidence(
            archives=archives,
            definitions=len(candidates),
            projections=projections,
            outcome="passed" if is_good else "failed",
            runtime_version=self._runtime,
            started_at=write_timestamp(started),
            finished_at=write_timestamp(datetime.now(UTC)),
        )

    def _restore(self, connection: psycopg.Connection[Any], archive: Archive) -> DrilledArchive:
        kind, members, differences = archive.manifest.source_kind, MemberDigest(), 0
        for file in archive.event_files:
            lines = archive.lines(file)
            while batch := list(islice(lines, BATCH)):
                parts = [parts_of(line) for line in batch]
                event_ids = [UUID(open_envelope(envelope).event_id) for envelope, _ in parts]
                store.restore(
                    connection,
                    kind=kind,
                    event_ids=event_ids,
                    envelopes=[envelope for envelope, _ in parts],
                    facts=[facts.decode() for _, facts in parts],
                )
                stored = store.read(connection, kind=kind, event_ids=event_ids)
                for event in stored:
                    members.add(event.event_id, event.digest)
                found = [line_of(event.envelope, event.facts) for event in stored]
                differences += sum(one != other for one, other in zip(batch, found, strict=True))
                if self._progress is not None:
                    self._progress(len(batch))
        if members.hexdigest() != archive.manifest.source_digest.sha256:
            differences += 1
        return DrilledArchive(
            source_kind=kind,
            source_id=archive.manifest.source_id,
            source_digest=SourceDigest(sha256=members.hexdigest()),
            manifest_sha256=archive.manifest_sha256,
            restored=members.count,
            differences=differences,
        )

    def _build(self, connection: psycopg.Connection[Any], projection: Projection) -> DrilledProjection:
        """Build a projection version from the archives, as the role that builds it in production."""
        target = projection.target
        projection.register(connection, actor=self._actor)
        settings = RebuildSettings(workers=1, role=usable_role(connection, ROLE))
        sources = [ArchiveSource(self._archives)]
        try:
            report = Rebuild(projection, self._dsn, actor=self._actor, sources=sources, settings=settings).run()
        except Poisoned as error:
            location = location_of(error.__cause__ or error)
            raise NotReady(
                f"Version {target.version} of {target.name} cannot apply the archived event {error.event_id} "
                f"({error.reason}{f' at {location}' if location else ''}). Fix its handler, and run the drill again."
            ) from error
        built = store.view(connection, target=target)
        assert built is not None  # noqa: S101 - registered just before
        running = None if self._running is None else self._running(projection)
        if self._running is None:
            comparison = "not_asked"
        elif running is None or running.applied != built.applied:
            comparison = "not_comparable"
        else:
            comparison = "equal" if running.tables == built.tables else "different"
        return DrilledProjection(
            projection_name=target.name,
            projection_version=target.version,
            applied=built.applied,
            waiting=report.waiting,
            tables=[DrilledTable.decode(table) for table in built.tables],
            comparison=comparison,
        )


def _matches_live(projection: DrilledProjection) -> bool:
    return projection.waiting == 0 and projection.comparison != "different"


@contextmanager
def throw_away_server() -> Generator[str]:
    """Start a temporary embedded server, and yield the connection string of an empty database on it.

    The directory's name has the process ID, so that the next drill can remove what a killed one left behind.
    """
    _remove_stale_servers()
    directory = Path(tempfile.mkdtemp(prefix=f"{FOLDER}{os.getpid()}-"))
    directory.chmod(0o755)  # when root starts the server, it runs as another user
    try:
        with EmbeddedServer(directory / "data", durable=False) as server:
            yield server.dsn()
    finally:
        shutil.rmtree(directory, ignore_errors=True)


def _remove_stale_servers() -> None:
    """Stop the servers of drills whose process has ended, and remove their directories.

    The name alone is not reliable: the directory may be another user's, or its process in another PID namespace.
    """
    for directory in Path(tempfile.gettempdir()).glob(f"{FOLDER}*-*"):
        owner = directory.name.removeprefix(FOLDER).partition("-")[0]
        if not owner.isdigit() or _is_alive(int(owner)):
            continue
        with suppress(SeapostError, OSError):
            data = directory / "data"
            if directory.lstat().st_uid != os.geteuid() or directory.is_symlink() or data.is_symlink():
                continue
            if list(directory.iterdir()) != [data]:
                continue
            with EmbeddedServer(data, durable=False) as server:
                pass  # exiting the block stops the server, unless a running process holds its lock
            if server.process_id is None:
                shutil.rmtree(directory, ignore_errors=True)


def _is_alive(process_id: int) -> bool:
    try:
        os.kill(process_id, 0)
    except ProcessLookupError:
        return False
    except PermissionError:
        return True
    return True
