"""Supplies purged events from archives to a projection rebuild (RET-05, RET-12)."""

import heapq
from collections.abc import Iterator, Sequence
from hashlib import sha256
from itertools import groupby, islice
from typing import Any, override
from uuid import UUID

import psycopg

from seapost.contracts.envelope_reader import open_envelope
from seapost.model.delivery_set import ProjectionTarget
from seapost.model.errors import ArchiveUnreadable
from seapost.projections.rebuild import Source
from seapost.store import archive as store
from seapost.store import completeness
from seapost.store.projection_feed import SourceEvent
from seapost.upkeep.archive.lines import parts_of
from seapost.upkeep.archive.reading import Archive, sealed_archive


class ArchiveSource(Source):
    """The events of several archives as one source, in ID order."""

    def __init__(self, archives: Sequence[Archive]) -> None:
        self._archives = archives

    @property
    def manifest_digests(self) -> list[bytes]:
        """The digest of each archive's manifest."""
        return [bytes.fromhex(archive.manifest_sha256) for archive in self._archives]

    @override
    def batches(self, after: UUID, limit: int) -> Iterator[Sequence[SourceEvent]]:
        """Batches of at most `limit` events.

        Raises:
            ArchiveUnreadable: a file is missing, or does not match the manifest.
        """
        merged = heapq.merge(*map(_events, self._archives), key=lambda event: event.event_id)
        distinct = groupby(
            merged, key=lambda event: (event.event_id, event.envelope)
        )  # exported again after a write-off
        events = (next(copies) for (event_id, _), copies in distinct if event_id > after)
        while batch := list(islice(events, limit)):
            yield batch


def registered_archives(connection: psycopg.Connection[Any]) -> list[Archive]:
    """Every archive that the database has sealed, except those written off before any of their events was purged.

    Raises:
        ArchiveUnreadable: one is missing or differs from the sealed one, so a rebuild would be incomplete (TST-38).
    """
    return [
        sealed_archive(record.location, record.manifest_sha256)
        for record in store.archives(connection)
        if record.sealed_at is not None and record.lost_events != 0
    ]


def needed_archives(connection: psycopg.Connection[Any], target: ProjectionTarget) -> list[Archive]:
    """The archives with purged events that a version has yet to apply.

    Raises:
        ArchiveUnreadable: one is missing or differs from the sealed one.
    """
    found: list[Archive] = []
    for one in completeness.purged(connection, target=target):
        try:
            found.append(sealed_archive(one.location, one.manifest_digest.hex()))
        except ArchiveUnreadable as error:
            raise ArchiveUnreadable(
                f"{error} If the archive has moved, run `seapost archive move`; if it is lost, "
                f"`seapost projection waive APP --case ID --archive {one.name}`."
            ) from error
    return found


def flagged_envelopes(archive: Archive) -> Iterator[tuple[bytes, bool]]:
    """Each envelope in ID order, and whether its event was cancelled."""
    for file in archive.event_files:
        for envelope, facts in map(parts_of, archive.lines(file)):
            yield envelope, b'"cancellation":{' in facts  # canonical JSON, whose strings escape their quotes


def applicable_envelopes(archive: Archive) -> Iterator[bytes]:
    """The envelopes that a projection may apply, in ID order."""
    return (envelope for envelope, is_cancelled in flagged_envelopes(archive) if not is_cancelled)


def _events(archive: Archive) -> Iterator[SourceEvent]:
    for envelope in applicable_envelopes(archive):
        yield SourceEvent(UUID(open_envelope(envelope).event_id), envelope, sha256(envelope).digest())
