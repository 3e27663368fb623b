"""Calls of the functions that expire receipts and the index of purged events."""

from datetime import datetime
from typing import Any, NamedTuple
from uuid import UUID

from psycopg import Connection

from seapost.store.calls import call


class Horizon(NamedTuple):
    """A row of `retention_horizons_v1`."""

    consumer: str | None
    event_id: UUID | None
    expiry: datetime | None
    exemption: str | None


class Holder(NamedTuple):
    """A row of `retention_holders_v2`."""

    consumer: str
    destination: str
    reason: str
    event_id: UUID
    event_count: int


def now(connection: Connection[Any]) -> datetime:
    """The database's time."""
    return call(connection, "select seapost.clock_now()")[0][0]


def horizons(connection: Connection[Any], days: int | None) -> list[Horizon]:
    """The horizon of the purged events, then that of each consumer with receipts in this database."""
    return [Horizon(*row) for row in call(connection, "select * from seapost.retention_horizons_v1(%s::int)", (days,))]


def announced(outbox: Connection[Any]) -> list[Horizon]:
    """The consumers' horizons as this outbox knows them."""
    query = "select consumer, event_id, null, null from seapost.consumer_horizons order by consumer"
    return [Horizon(*row) for row in call(outbox, query)]


def holders(
    outbox: Connection[Any], consumer: str, *, to: UUID, since: datetime, is_local: bool = False
) -> list[Holder]:
    """The events up to `to` that are pending for the consumer, or were delivered to it since a time."""
    query = "select * from seapost.retention_holders_v2(%s, %s, %s) where consumer = %s"
    return [Holder(*row) for row in call(outbox, query, (to, since, is_local, consumer))]


def expirable(connection: Connection[Any], consumer: str, *, expiry: datetime, before: UUID | None) -> UUID | None:
    """The highest event whose receipt is old enough to delete."""
    return call(connection, "select seapost.retention_expirable_v1(%s, %s, %s)", (consumer, expiry, before))[0][0]


def announce(outbox: Connection[Any], consumer: str, event_id: UUID, *, is_reached: bool, is_local: bool) -> bool:
    """Record a consumer's horizon in an outbox; False if it has yet to move and would pass an event that is pending."""
    query = "select seapost.retention_announce_v2(%s, %s, %s, %s)"
    return call(outbox, query, (consumer, event_id, is_reached, is_local))[0][0]


def expire_receipts(
    connection: Connection[Any], after: UUID, *, consumer: str, before: UUID | None, days: int, actor: str
) -> tuple[int, UUID | None]:
    """Delete one batch of receipts; return their number and the next cursor, or None at the end."""
    query = "select * from seapost.retention_expire_receipts_v1(%s, %s::int, %s, %s, %s)"
    return call(connection, query, (consumer, days, after, before, actor))[0]


def expire_history(connection: Connection[Any], after: UUID, *, days: int, actor: str) -> tuple[int, UUID | None]:
    """Delete the rows of a batch of purged events; return their number and the next cursor, or None at the end."""
    query = "select * from seapost.retention_expire_history_v1(%s::int, %s, %s)"
    return call(connection, query, (days, after, actor))[0]
