"""The `stream_*` functions and views."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, Literal, NamedTuple
from uuid import UUID

from psycopg import AsyncConnection

from seapost.model.streams import SubscriptionStatus
from seapost.store.arrays import ByteaArray, TextArray, TimestampArray, UuidArray
from seapost.store.calls import call_async, records_async

Connection = AsyncConnection[Any]
Progress = Literal["idle", "more", "full"]


@dataclass(slots=True)
class Batch:
    """Fetched messages, sorted for `take`. A kind is an event type, a space and a schema version.

    Attributes:
        rejected: the body, the reason and the headers as JSON.
    """

    event_ids: list[UUID] = field(default_factory=list[UUID])
    kinds: list[str] = field(default_factory=list[str])
    envelopes: list[bytes] = field(default_factory=list[bytes])
    manifests: list[bytes] = field(default_factory=list[bytes])
    rejected: list[tuple[bytes, str, str]] = field(default_factory=list[tuple[bytes, str, str]])


class Listed(NamedTuple):
    """A page of `stream_listed_v1`."""

    began_at: datetime
    first_at: datetime | None
    last_at: datetime | None
    event_ids: list[UUID]
    expired: int
    expired_at: datetime | None


@dataclass(frozen=True, slots=True)
class Rejection:
    """A message that could not enter the outbox, without its body."""

    reason: str
    event_id: UUID | None
    received_at: datetime
    digest: str
    size: int


async def record(connection: Connection, destination: str, manifests: Sequence[str]) -> None:
    """Add manifests, each a JSON array of events, to the destination's chain."""
    query = "select seapost.stream_record_v1(%s, %b::text[]::json[])"
    _ = await call_async(connection, query, (destination, TextArray(manifests)))


async def outgoing(
    connection: Connection, destination: str, sent: Sequence[datetime], heartbeat_seconds: float
) -> list[tuple[datetime | None, str]]:
    """Mark manifests as sent, and return the next ones by their times. A heartbeat has no time."""
    arguments = (destination, TimestampArray(sent), timedelta(seconds=heartbeat_seconds))
    return await call_async(connection, "select * from seapost.stream_outgoing_v1(%s, %b, %s)", arguments)


async def subscribe(
    connection: Connection, stream: str, subscriber: str, start: str, gap_seconds: float, *, is_joined: bool
) -> datetime | None:
    """The time at which the subscription starts; None for the beginning."""
    query = "select nullif(seapost.stream_subscribe_v1(%s, %s, %s, %s, %s), '-infinity')"
    arguments = (stream, subscriber, start, timedelta(seconds=gap_seconds), is_joined)
    [(start_at,)] = await call_async(connection, query, arguments)
    return start_at


async def take(connection: Connection, stream: str, batch: Batch, *, lag: int | None, backlog_max: int) -> Progress:
    """Store a batch, and append the releasable events to the outbox."""
    arguments = (
        stream,
        UuidArray(batch.event_ids),
        TextArray(batch.kinds),
        ByteaArray(batch.envelopes),
        ByteaArray(batch.manifests),
        ByteaArray(body for body, _, _ in batch.rejected),
        TextArray(reason for _, reason, _ in batch.rejected),
        TextArray(headers for _, _, headers in batch.rejected),
        lag,
        backlog_max,
    )
    query = "select seapost.stream_take_v1(%s, %b, %b, %b, %b, %b, %b, %b, %s, %s)"
    [(progress,)] = await call_async(connection, query, arguments)
    return progress


async def unverified(connection: Connection, stream: str, after: bytes) -> list[tuple[bytes, str, bytes]]:
    """The digest, headers and body of the next messages that were rejected for their signature."""
    return await call_async(connection, "select * from seapost.stream_unverified_v1(%s, %s)", (stream, after))


async def listed(
    connection: Connection, destination: str, since: datetime | None, until: datetime | None, began_at: datetime | None
) -> Listed:
    """The next manifests of a republication, and their events."""
    query = "select * from seapost.stream_listed_v1(%s, %s, %s, %s)"
    [row] = await call_async(connection, query, (destination, since, until, began_at))
    return Listed(*row)


async def resend(connection: Connection, destination: str, page: Listed, actor: str) -> int:
    """Queue a page's manifests for the broker again, and return their number."""
    query = "select seapost.stream_resend_v1(%s, %s, %s, %s)"
    [(count,)] = await call_async(connection, query, (destination, page.first_at, page.last_at, actor))
    return count


async def dismiss(connection: Connection, stream: str, what: str, *, case: str, actor: str) -> int:
    """Clear `gaps`, `rejected` messages or `silent` producers, and return their number."""
    query = "select seapost.stream_dismiss_v1(%s, %s, %s, %s)"
    [(count,)] = await call_async(connection, query, (stream, what, case, actor))
    return count


async def subscriptions(connection: Connection) -> list[SubscriptionStatus]:
    """The state of every subscription of this database."""
    query = """
        select stream, subscriber, state, start_at, checked_at, lag, producers, silent_producers, missing_events,
            missing_manifests, awaited, held, unlisted, unrouted_versions, rejected, republish_since
        from seapost.stream_subscriptions order by stream"""
    return await records_async(connection, SubscriptionStatus, query)


async def missing_events(connection: Connection, stream: str, limit: int) -> list[tuple[UUID, str]]:
    """The first overdue events, with their types."""
    query = "select event_id, event_type from seapost.stream_missing_events where stream = %s order by 1 limit %s"
    return await call_async(connection, query, (stream, limit))


async def rejections(connection: Connection, stream: str, limit: int) -> list[Rejection]:
    """The first rejected messages."""
    query = """
        select reason, event_id, received_at, encode(digest, 'hex') as digest, octet_length(body) as size
        from seapost.stream_rejections where stream = %s order by received_at, digest limit %s"""
    return await records_async(connection, Rejection, query, (stream, limit))
