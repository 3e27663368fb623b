"""The `stream_*` functions and views."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, Literal, NamedTuple
from uuid import UUID

from psycopg import AsyncConnection

from seapost.model.streams import SubscriptionStatus
from seapost.store.arrays import ByteaArray, TextArray, TimestampArray, UuidArray
from seapost.store.calls import call_async, records_async

Connection = AsyncConnection[Any]
Occasion = Literal["start", "run", "stop"]
Progress = Literal["idle", "more", "full", "moved"]
"""`moved`: nothing was stored, and `resume` comes first."""


@dataclass(slots=True)
class FetchedMessages:
    """Fetched messages, sorted for `take`. A kind is an event type, a space and a schema version.

    Attributes:
        rejected: the body, the reason and the headers as JSON.
        offered: the events that were republished for all subscribers.
        offsets: the last one of each partition; None if the messages are read again after a restore.
        anchor: the ID, partition and offset of the last manifest or heartbeat.
    """

    event_ids: list[UUID] = field(default_factory=list[UUID])
    kinds: list[str] = field(default_factory=list[str])
    envelopes: list[bytes] = field(default_factory=list[bytes])
    manifests: list[bytes] = field(default_factory=list[bytes])
    rejected: list[tuple[bytes, str, str]] = field(default_factory=list[tuple[bytes, str, str]])
    offered: list[UUID] = field(default_factory=list[UUID])
    offsets: dict[str, int] | None = field(default_factory=dict[str, int])
    anchor: tuple[str, str, int] | None = None


class Purpose(NamedTuple):
    """Why an event is published; see `stream_purposes_v1`."""

    is_replay: bool = False
    is_echo: bool = False
    subscriber: str | None = None


class HeldKey(NamedTuple):
    """A row of `stream_held_keys`."""

    key: str
    reason: str
    released_revision: int
    held: int


class Listed(NamedTuple):
    """A page of `stream_listed_v2`."""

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


async def open_chain(connection: Connection, destination: str, stream: str, producer: str | None) -> None:
    """Record a destination's stream, and the name in its heartbeats."""
    await call_async(connection, "select seapost.stream_open_v1(%s, %s, %s)", (destination, stream, producer))


async def purposes(connection: Connection, destination: str, stream: str, event_ids: Sequence[UUID]) -> list[Purpose]:
    """The purpose of each leased event."""
    query = "select * from seapost.stream_purposes_v1(%s, %s, %b)"
    rows = await call_async(connection, query, (destination, stream, UuidArray(event_ids)))
    found = {event_id: Purpose(not is_echo, is_echo, subscriber) for event_id, is_echo, subscriber in rows}
    return [found.get(event_id, Purpose()) for event_id in event_ids]


async def record(connection: Connection, destination: str, manifests: Sequence[str], purpose: Purpose) -> None:
    """Add manifests, each a JSON array of events, to the destination's chain."""
    query = "select seapost.stream_record_v2(%s, %b::text[]::json[], %s, %s)"
    await call_async(connection, query, (destination, TextArray(manifests), purpose.is_replay, purpose.subscriber))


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


async def begin(
    connection: Connection, stream: str, subscriber: str, *, is_known: bool, start_at: datetime | None
) -> bool:
    """Record what the broker knows of a subscriber that starts now, and return whether its start is unknown."""
    query = "select seapost.stream_begin_v1(%s, %s, %s, %s)"
    [(is_unknown,)] = await call_async(connection, query, (stream, subscriber, is_known, start_at))
    return is_unknown


async def configure(
    connection: Connection, stream: str, types: Sequence[str], destinations: Sequence[str], producers: Sequence[str]
) -> list[str]:
    """Store what the subscription takes and whom it expects, and return its ambiguous event types."""
    arguments = (stream, TextArray(types), TextArray(destinations), TextArray(producers))
    [(ambiguous,)] = await call_async(connection, "select seapost.stream_configure_v1(%s, %b, %b, %b)", arguments)
    return ambiguous


async def report(
    connection: Connection, stream: str, subscriber: str, lists: Sequence[Sequence[str]], occasion: Occasion
) -> None:
    """Record the destinations that a process serves, and its `event_types`, `destinations` and `producers`."""
    arguments = (stream, subscriber, *map(TextArray, lists), occasion)
    await call_async(connection, "select seapost.stream_report_v1(%s, %s, %b, %b, %b, %b, %s)", arguments)


async def resume(
    connection: Connection, stream: str, acknowledged: Mapping[str, int], *, is_reread: bool, anchor: str | None
) -> tuple[dict[str, int], str | None] | None:
    """After a restore, the offsets from which to read again, and the ID of a message that the backup had taken."""
    query = "select * from seapost.stream_resume_v1(%s, %s::jsonb, %s, %s)"
    rows = await call_async(connection, query, (stream, json.dumps(acknowledged), is_reread, anchor))
    return rows[0] if rows else None


async def take(
    connection: Connection,
    stream: str,
    batch: FetchedMessages,
    *,
    lag: int | None,
    behind: timedelta | None,
    backlog_max: int,
) -> Progress:
    """Store a batch, and append the releasable events to the outbox. All that the broker had `behind` ago is read."""
    arguments = (
        stream,
        *(None if one is None else json.dumps(one) for one in (batch.offsets, batch.anchor)),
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
        UuidArray(batch.offered),
        behind,
    )
    query = """
        select case when seapost.stream_advance_v1(%s, %s::jsonb, %s::jsonb)
            then seapost.stream_take_v3(%s, %b, %b, %b, %b, %b, %b, %b, %s, %s, %b, %s) else 'moved' end"""
    [(progress,)] = await call_async(connection, query, arguments)
    return progress


async def unverified(connection: Connection, stream: str, after: bytes) -> list[tuple[bytes, str, bytes]]:
    """The digest, headers and body of the next messages that were rejected for their signature."""
    return await call_async(connection, "select * from seapost.stream_unverified_v1(%s, %s)", (stream, after))


async def destinations(connection: Connection, stream: str, configured: Sequence[str]) -> list[str]:
    """The routed destinations that publish to a stream."""
    query = "select seapost.stream_destinations_v1(%s, %b)"
    [(names,)] = await call_async(connection, query, (stream, TextArray(configured)))
    return names


async def address(connection: Connection, key: str, subscriber: str | None) -> None:
    """Make the replay job that will have this key a republication."""
    await call_async(connection, "select seapost.stream_address_v1(%s, %s)", (key, subscriber))


async def listed(
    connection: Connection,
    destination: str,
    since: datetime | None,
    until: datetime | None,
    began_at: datetime | None,
    subscriber: str | None,
) -> Listed:
    """The next manifests of a republication, and their events."""
    query = "select * from seapost.stream_listed_v2(%s, %s, %s, %s, %s)"
    [row] = await call_async(connection, query, (destination, since, until, began_at, subscriber))
    return Listed(*row)


async def resend(connection: Connection, destination: str, page: Listed, actor: str, subscriber: str | None) -> int:
    """Queue a page's manifests for the broker again, and return their number."""
    query = "select seapost.stream_resend_v2(%s, %s, %s, %s, %s)"
    [(count,)] = await call_async(connection, query, (destination, page.first_at, page.last_at, actor, subscriber))
    return count


async def dismiss(connection: Connection, stream: str, what: str, *, case: str, actor: str) -> int:
    """Clear one kind of problem, and return how many there were."""
    query = "select seapost.stream_dismiss_v1(%s, %s, %s, %s)"
    [(count,)] = await call_async(connection, query, (stream, what, case, actor))
    return count


async def subscriptions(connection: Connection) -> list[SubscriptionStatus]:
    """The state of every subscription of this database."""
    query = """
        select stream, subscriber, start_at, checked_at, lag, producers, silent_producers,
            missing_events, missing_manifests, awaited, held, unlisted, unrouted_versions, rejected, republish_since,
            late, forked_keys, unheard_producers, ambiguous_types, is_stopped, missed, upstream, blocked_by,
            unserved, disputed,
            case when exact_state = 'ok' and disputed <> '{}' then 'disagreement' else exact_state end as state
        from seapost.stream_subscriptions order by stream"""
    return await records_async(connection, SubscriptionStatus, query)


async def missing_events(connection: Connection, stream: str, limit: int) -> list[tuple[UUID, str]]:
    """The first overdue events, with their types."""
    query = "select event_id, event_type from seapost.stream_missing_events where stream = %s order by 1 limit %s"
    return await call_async(connection, query, (stream, limit))


async def held_keys(connection: Connection, stream: str, limit: int) -> list[HeldKey]:
    """The first keys that are late or forked."""
    query = """
        select key, reason, released_revision, held from seapost.stream_held_keys
        where stream = %s order by key, reason limit %s"""
    return [HeldKey(*row) for row in await call_async(connection, query, (stream, limit))]


async def rejections(connection: Connection, stream: str, limit: int) -> list[Rejection]:
    """The first rejected messages."""
    query = """
        select reason, event_id, received_at, encode(digest, 'hex') as digest, octet_length(body) as size
        from seapost.stream_rejections where stream = %s order by received_at, digest limit %s"""
    return await records_async(connection, Rejection, query, (stream, limit))
