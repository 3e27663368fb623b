"""Reads purged events from their archives."""

import asyncio
from hashlib import sha256
from typing import Final

from seapost.model.errors import ArchiveUnreadable
from seapost.store import redelivery as store
from seapost.upkeep.archive.reading import sealed_events

FILES_MAX: Final = 3
"""Files kept in memory. Archives overlap, because an event that was unfinished at one export goes into a later one."""

_Lines = dict[bytes, tuple[bytes, bytes]]


class ArchivedEvents:
    """Finds events by their stored digest. Reading in event order opens each file once."""

    def __init__(self, connection: store.Connection) -> None:
        self._connection = connection
        self._files: dict[int | None, _Lines] = {}  # by archive, least recently used first
        self._unreadable: dict[tuple[str, str, str], ArchiveUnreadable] = {}

    async def read(self, event: store.Candidate) -> tuple[bytes, bytes]:
        """Return the event's envelope and its delivery history.

        Raises:
            ArchiveUnreadable: the archive is missing, damaged or not the one that was sealed.
        """
        lines = self._files.pop(event.archive_id, {})
        if event.event_digest not in lines:
            files = await store.archive_files(self._connection, event.event_id, event.archive_id)
            lines = await self._open(files[0]) if files else {}
            if event.event_digest not in lines:
                raise ArchiveUnreadable(f"Event {event.event_id} is not in its archive.")
        self._files[event.archive_id] = lines
        if len(self._files) > FILES_MAX:
            del self._files[next(iter(self._files))]
        return lines[event.event_digest]

    async def _open(self, file: tuple[str, str, str]) -> _Lines:
        if file not in self._unreadable:
            try:
                return await asyncio.to_thread(_load, *file)
            except ArchiveUnreadable as error:
                self._unreadable[file] = error
        raise self._unreadable[file].with_traceback(None)


def _load(location: str, manifest_sha256: str, name: str) -> _Lines:
    parts = sealed_events(location, manifest_sha256, name)
    return {sha256(envelope).digest(): (envelope, facts) for envelope, facts in parts}
