"""Locks the lanes of a transaction's events in one call, updates them in memory, and writes them in one call.

Statements with client work between them cost the database several times as much as batched ones. So each lane is read
once, later events see the changes of earlier ones in memory, and everything is written after the last event.
"""

from __future__ import annotations

from collections.abc import Generator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any
from uuid import UUID

from oceanway.contracts.errors import OwnerConflict, Stale
from oceanway.pipeline.metering import lanes, store
from oceanway.pipeline.metering.documents import Document, read
from oceanway.pipeline.metering.lanes import Advance, Source
from oceanway.pipeline.metering.manifests import KnownManifest
from seapost.errors import Reject, Retry
from seapost.inbox import Round
from seapost.internal import encode
from seapost.model import ErrorCode

if TYPE_CHECKING:
    from psycopg import Connection

    from seapost import Arrived


@dataclass(slots=True)
class Lane:
    """A lane's state after the earlier events of the transaction.

    Attributes:
        row: its revision, generation, trigger and state by column name; None for a new lane.
        active_work: the document of its pending work item.
    """

    watermarks: Sequence[Source]
    row: Document | None
    active_work: bytes | None


@dataclass(frozen=True, slots=True)
class Input:
    """An event with its lane."""

    envelope: Document
    data: bytes
    source: Source
    lane: Lane


class LaneRound(Round):
    """The lanes of one transaction of the metering inbox.

    Args:
        items: the new events, in lane order. Those for which `prepare` failed are skipped.

    Raises:
        Reject: an attempt is already stored with a different manifest.
    """

    def __init__(self, transaction: Connection[Any], items: Sequence[Arrived]) -> None:
        self._transaction = transaction
        self._advances: list[store.Advanced] = []
        self._inputs: dict[UUID, Input] = {}
        known = [item for item in items if isinstance(item.prepared, KnownManifest)]
        with refusing():
            rows = store.lock(transaction, [(item.envelope, item.prepared.data) for item in known]) if known else []
        found: dict[tuple[str, ...], Lane] = {}
        for item, (watermarks, row, work) in zip(known, rows, strict=True):
            envelope = read(item.envelope)
            source = lanes.source_of(envelope)
            lane_key = (envelope["payload"]["executionAttemptId"], *map(str, lanes.lane_of(source).values()))
            lane = found.setdefault(
                lane_key, Lane([lanes.watermark_of(watermark) for watermark in watermarks], row, work)
            )
            self._inputs[item.received.event_id] = Input(envelope, item.envelope, source, lane)

    def input(self, event_id: UUID) -> Input:
        """Return the event with its lane's current state."""
        return self._inputs[event_id]

    def advance(self, event: Input, made: Advance) -> Document:
        """Advance the lane in memory, and return the row that `close` will write."""
        superseded = b"" if made.superseded is None else made.superseded.data
        state = encode(made.state)
        self._advances.append(store.Advanced(event.data, made.work.data, state, superseded, made.expected_revision))
        lane, revision = event.lane, made.expected_revision + 1
        lane.watermarks = [
            *(watermark for watermark in lane.watermarks if watermark.key != event.source.key),
            event.source,
        ]
        lane.row = row = {
            "fence_revision": revision,
            "latest_work_generation": revision,
            "trigger_algorithm": made.work.document["laneTriggerDigestAlgorithmVersion"],
            "trigger_digest": made.work.document["laneTriggerDigest"],
            "coordination_state": made.state,
            "attempt_number": 0,
        }
        lane.active_work = made.work.data
        return row

    def close(self, results: Sequence[object]) -> None:
        """Write the advanced lanes.

        Raises:
            Retry: a lane changed although it was locked.
            Reject: a different work item is stored under the same identity.
        """
        _ = results
        if self._advances:
            with refusing():
                store.advance(self._transaction, self._advances)


@contextmanager
def refusing() -> Generator[None]:
    """Translate a database error into the event's outcome."""
    try:
        yield
    except OwnerConflict as conflict:
        raise Reject(str(conflict), code=ErrorCode.IDENTITY_CONFLICT) from conflict
    except Stale as stale:
        raise Retry(str(stale), code=ErrorCode.DEPENDENCY_UNAVAILABLE) from stale
