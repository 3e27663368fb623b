"""Calls of `functions/reconcile/`."""

from collections.abc import Sequence
from datetime import datetime
from typing import NamedTuple
from uuid import UUID

from seapost.model.delivery_set import Member
from seapost.model.latest_receipt import LatestReceipt
from seapost.store import delivery_set
from seapost.store.calls import call_async
from seapost.store.redelivery import Connection, DestinationRoute


class State(NamedTuple):
    """The row of `reconcile_state_v1`."""

    is_ordered: bool
    is_lost: bool
    last_unknown_event_id: UUID | None
    horizon: UUID | None
    checked_event_ids: list[UUID]
    checked_member_ids: list[int]


class ConsumerReceiptRow(NamedTuple):
    """A receipt in the consumer's database."""

    event_id: UUID
    committed_at: datetime
    event_digest: bytes
    reference: str
    digest: bytes
    candidate: bytes


async def latest_receipts(connection: Connection, destination: str, members: dict[int, Member]) -> list[LatestReceipt]:
    """The receipts to check, first attempts first. `members` is the caller's cache, which is filled as needed."""
    rows = await call_async(connection, "select * from seapost.reconcile_latest_receipts_v2(%s)", (destination,))
    if not {row[0] for row in rows} <= members.keys():
        members.update(await delivery_set.members(connection))
    return [LatestReceipt(members[row[0]], *row[1:]) for row in rows]


async def require(connection: Connection, lost: LatestReceipt, *, actor: str) -> bool:
    """Record a lost receipt; return False if a reconciliation has covered it."""
    arguments = (lost.member.destination, lost.acknowledged_at, actor)
    return (await call_async(connection, "select seapost.reconcile_require_v1(%s, %s, %s)", arguments))[0][0]


async def waive(connection: Connection, *, destination: str, actor: str) -> bool:
    """Accept the loss of receipts and end the pause; return whether a loss had been detected."""
    return (await call_async(connection, "select seapost.reconcile_waive_v1(%s, %s)", (destination, actor)))[0][0]


async def state(connection: Connection, destination: str) -> State:
    """The destination's state and the outbox's horizon."""
    return State(*(await call_async(connection, "select * from seapost.reconcile_state_v1(%s)", (destination,)))[0])


async def events(connection: Connection, event_ids: Sequence[UUID]) -> dict[UUID, tuple[str, int] | None]:
    """The key and revision of those events that the outbox has; None for one at or below its horizon."""
    rows = await call_async(connection, "select * from seapost.reconcile_events_v1(%s::uuid[])", (list(event_ids),))
    return {event_id: None if key is None else (key, revision) for event_id, key, revision in rows}


async def receipts(consumer: Connection, route: DestinationRoute, *, after: UUID) -> list[ConsumerReceiptRow]:
    """The next receipts of the route's consumer; none at the end."""
    rows = await call_async(
        consumer,
        "select event_id, committed_at, decode(event_envelope_sha256, 'hex'), receipt_ref,"
        " decode(receipt_digest, 'hex'), receipt_candidate from seapost.inbox_receipts"
        " where consumer = %s and event_id > %s order by event_id limit 1000",
        ("@".join(part for part in route.owner if part is not None), after),  # the key of `Projection`
    )
    return [ConsumerReceiptRow(*row) for row in rows]
