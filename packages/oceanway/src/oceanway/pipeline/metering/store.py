"""Thin wrappers of the SQL functions for metering's lanes and work items."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from oceanway.contracts.errors import translating
from seapost.internal import ByteaArray, Int8Array, TextArray, call, send

if TYPE_CHECKING:
    from psycopg import Connection

    from oceanway.pipeline.works.loop import Backoff

_LOCK: Final = "select * from metering.input_lock_v1(%b, %b)"
_ADVANCE: Final = "select metering.input_advance_v1(%b, %b, %b, %b, %b)"
_CLAIM: Final = "select * from metering.work_claim_v1(%b, %b, %b, %b)"
_RELEASE: Final = "select metering.work_release_v1(%b, %b, %b, %b)"
_SUPERSEDED: Final = "select metering.work_superseded_v1(%b)"
_BLOCK: Final = "select metering.work_block_v1(%b, %b, %b, %b, %b, %b)"
_END: Final = "select metering.eligibility_end_v1(%b, %b, %b, %b, %b, %b, %b, %b, %b, %b, %b)"
_PROCESS: Final = "select metering.cost_process_v1(%b, %b, %b, %b, %b, %b)"


class Claim(NamedTuple):
    """A leased work item with the stored data that its evaluation needs.

    Attributes:
        envelopes: the accepted events of the lane's watermarks.
        pointers: the current snapshots of the attempt, each with its decision; none for a cost lane.
    """

    work: bytes
    manifest: bytes
    envelopes: list[bytes]
    pointers: list[dict[str, Any]]
    attempt_number: int
    fencing_token: int
    fence_revision: int


class Advanced(NamedTuple):
    """The documents that one event writes besides its receipt.

    Attributes:
        superseded: empty unless a started work item is replaced.
    """

    envelope: bytes
    work: bytes
    state: bytes
    superseded: bytes
    expected_revision: int


class Ended(NamedTuple):
    """The documents of a finished eligibility work item.

    Attributes:
        decision: empty if the item waits for its counterpart; it then has only `finish` and `state`.
        envelopes: one for each snapshot.
    """

    token: int
    finish: bytes
    state: bytes
    decision: bytes = b""
    receipts: Sequence[bytes] = ()
    meter_events: Sequence[bytes] = ()
    snapshots: Sequence[bytes] = ()
    envelopes: Sequence[bytes] = ()


def lock(
    connection: Connection[Any], inputs: Sequence[tuple[bytes, bytes]]
) -> list[tuple[list[dict[str, Any]], dict[str, Any] | None, bytes | None]]:
    """Lock the lanes of (envelope, manifest) pairs, and return each lane's watermarks, row and active work item."""
    arguments = (ByteaArray(envelope for envelope, _ in inputs), ByteaArray(manifest for _, manifest in inputs))
    with translating():
        return [(watermarks, lane, work) for watermarks, lane, work in call(connection, _LOCK, arguments)]


def advance(connection: Connection[Any], advances: Sequence[Advanced]) -> None:
    """Write watermarks, work items, lanes and superseded Finishes (TX-17)."""
    arguments = (
        ByteaArray(one.envelope for one in advances),
        ByteaArray(one.work for one in advances),
        ByteaArray(one.state for one in advances),
        ByteaArray(one.superseded for one in advances),
        Int8Array(one.expected_revision for one in advances),
    )
    with translating():
        send(connection, _ADVANCE, arguments)


def claim(connection: Connection[Any], *, lane_kind: str, owner: str, limit: int, lease: timedelta) -> list[Claim]:
    """Lease due work items, and record a Start for each."""
    with translating():
        return [Claim(*row) for row in call(connection, _CLAIM, (lane_kind, owner, limit, lease))]


def release(connection: Connection[Any], *, leases: Sequence[tuple[str, int]], backoff: Backoff) -> None:
    """Release leases, given as (reference, fencing token), with a backoff (MTR-39)."""
    refs, tokens = TextArray(ref for ref, _ in leases), Int8Array(token for _, token in leases)
    with translating():
        send(connection, _RELEASE, (refs, tokens, *backoff))


def superseded(connection: Connection[Any], *, finish: bytes) -> bytes | None:
    """Store the Finish of a superseded work item, or return the existing one. None if not superseded (MTR-12)."""
    with translating():
        [(document,)] = call(connection, _SUPERSEDED, (finish,))
    return document


def block(
    connection: Connection[Any],
    *,
    token: int,
    evidence: bytes | None,
    blocked: bytes,
    state: bytes,
    backoff: Backoff,
) -> None:
    """Record a blocked attempt; the work item stays active (TX-21)."""
    with translating():
        send(connection, _BLOCK, (token, evidence, blocked, state, *backoff))


def end(connection: Connection[Any], works: Sequence[Ended]) -> None:
    """Finish eligibility work items, with their snapshots and events (TX-16, TX-18)."""
    arguments = (
        Int8Array(work.token for work in works),
        ByteaArray(work.finish for work in works),
        ByteaArray(work.state for work in works),
        ByteaArray(work.decision for work in works),
        ByteaArray(one for work in works for one in work.receipts),
        Int8Array(len(work.receipts) for work in works),
        ByteaArray(one for work in works for one in work.meter_events),
        Int8Array(len(work.meter_events) for work in works),
        ByteaArray(one for work in works for one in work.snapshots),
        ByteaArray(one for work in works for one in work.envelopes),
        Int8Array(len(work.snapshots) for work in works),
    )
    with translating():
        send(connection, _END, arguments)


def process(
    connection: Connection[Any],
    *,
    token: int,
    processing: bytes,
    fact: bytes | None,
    receipts: Sequence[bytes],
    finish: bytes,
    state: bytes,
) -> None:
    """Finish a cost work item (TX-19, TX-20)."""
    with translating():
        send(connection, _PROCESS, (token, processing, fact, ByteaArray(receipts), finish, state))
