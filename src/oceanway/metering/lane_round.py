"""The lanes of a transaction's events: locked in one call, decided on in memory, written in one call.

A statement costs the database several times as much when the client thinks before the next one. So every lane is read
once, the events of one lane see each other's work here, and what they advance is written when the last is decided.
"""

from __future__ import annotations

from collections.abc import Generator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from oceanway.contracts.errors import OwnerConflict, Stale
from oceanway.metering import lanes, store
from oceanway.metering.documents import Document, read
from oceanway.metering.manifests import KnownManifest
from seapost.contracts import encode
from seapost.errors import Reject, Retry
from seapost.inbox import Round
from seapost.model import ErrorCode

if TYPE_CHECKING:
    from uuid import UUID

    from psycopg import Connection

    from oceanway.metering.lanes import Advance, Source
    from seapost import Arrived


@dataclass(slots=True)
class Lane:
    """A lane as the events before this one leave it.

    Attributes:
        row: its revision, generation, trigger and state by column name; None while it has none.
        active_work: the document of the work that is to be done.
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
    """A round of the metering inbox.

    Args:
        items: the new events, in the order of their lanes. Those that `prepare` turned away are left out.

    Raises:
        Reject: an attempt is known with another manifest.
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
            place = (envelope["payload"]["executionAttemptId"], *map(str, lanes.lane_of(source).values()))
            lane = found.setdefault(place, Lane([lanes.watermark_of(mark) for mark in watermarks], row, work))
            self._inputs[item.received.event_id] = Input(envelope, item.envelope, source, lane)

    def input(self, event_id: UUID) -> Input:
        """The event with its lane as it stands now."""
        return self._inputs[event_id]

    def advance(self, event: Input, made: Advance) -> Document:
        """Let the lane go on; its row as it is written when the round closes."""
        superseded = b"" if made.superseded is None else made.superseded.data
        state = encode(made.state)
        self._advances.append(store.Advanced(event.data, made.work.data, state, superseded, made.expected_revision))
        lane, revision = event.lane, made.expected_revision + 1
        lane.watermarks = [*(mark for mark in lane.watermarks if mark.place != event.source.place), event.source]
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
        """Write what advanced.

        Raises:
            Retry: a lane moved although it was locked, which a repetition repairs.
            Reject: metering holds another work under the same identity.
        """
        _ = results
        if self._advances:
            with refusing():
                store.advance(self._transaction, self._advances)


@contextmanager
def refusing() -> Generator[None]:
    """What the database says about an event, as the event's outcome."""
    try:
        yield
    except OwnerConflict as conflict:
        raise Reject(str(conflict), code=ErrorCode.IDENTITY_CONFLICT) from conflict
    except Stale as stale:
        raise Retry(str(stale), code=ErrorCode.DEPENDENCY_UNAVAILABLE) from stale
