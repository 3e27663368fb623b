"""Lets a rebuild apply the events that wait for their delivery, which then become duplicates."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from hashlib import sha256
from typing import Any
from uuid import UUID

from psycopg import Connection

from seapost.store import completeness
from seapost.store.projection_feed import SourceEvent


@dataclass(frozen=True, slots=True)
class BacklogSource:
    """A `Source` of these events, which are sorted and in the database of an operator's connection."""

    connection: Connection[Any]
    event_ids: Sequence[UUID]

    def batches(self, after: UUID, limit: int) -> Iterator[Sequence[SourceEvent]]:
        """See `Source`."""
        wanted = [one for one in self.event_ids if one > after]
        for start in range(0, len(wanted), limit):
            found = completeness.envelopes(self.connection, event_ids=wanted[start : start + limit])
            yield [SourceEvent(event_id, envelope, sha256(envelope).digest()) for event_id, envelope in sorted(found)]
