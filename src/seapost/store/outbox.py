"""Append and ingest, sync and async, because they run inside the caller's own transaction."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, NamedTuple

from seapost.store.arrays import ByteaArray
from seapost.store.calls import call, call_async

if TYPE_CHECKING:
    from collections.abc import Sequence
    from datetime import datetime
    from uuid import UUID

    import psycopg

_APPEND: Final = "select seapost.outbox_append_prepared_v3(%b, %s, %s::timestamptz[], %s, %s, %b)"
INGEST: Final = "select seapost.outbox_ingest_v2(%s, %s, %s, %s, %s, %s, %s::text::jsonb, true)"


class Batch(NamedTuple):
    """The arguments of `seapost.outbox_append_prepared_v3`."""

    envelopes: list[bytes]
    generated: list[int] | None = None
    not_before: list[datetime | None] | None = None
    event_type: str | None = None
    schema_version: str | None = None
    headers: bytes | None = None


def append(connection: psycopg.Connection[Any], batch: Batch) -> int:
    """Store events with their deliveries in the connection's transaction; return how many were new (APP-01..05).

    The caller has validated the envelopes.

    Raises `NoActiveDeliverySet`, `EventConflict`, `EventNotRoutable`, `InvalidEnvelope`.
    """
    [(stored,)] = call(connection, _APPEND, (ByteaArray(batch.envelopes), *batch[1:]))
    return stored


async def append_async(connection: psycopg.AsyncConnection[Any], batch: Batch) -> int:
    """The same as `append`, on an async connection."""
    [(stored,)] = await call_async(connection, _APPEND, (ByteaArray(batch.envelopes), *batch[1:]))
    return stored


def ingest(connection: psycopg.Connection[Any], arguments: Sequence[object]) -> UUID | None:
    """Store the event of a foreign message and return its ID; None if the message has been ingested before."""
    [(event_id,)] = call(connection, INGEST, arguments)
    return event_id


async def ingest_async(connection: psycopg.AsyncConnection[Any], arguments: Sequence[object]) -> UUID | None:
    """The same as `ingest`, on an async connection."""
    [(event_id,)] = await call_async(connection, INGEST, arguments)
    return event_id
