"""`outbox_append_prepared_v1`, sync and async, because it runs inside the caller's own transaction."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from seapost.store.arrays import ByteaArray
from seapost.store.calls import call, call_async

if TYPE_CHECKING:
    from collections.abc import Iterable

    import psycopg

_APPEND: Final = "select seapost.outbox_append_prepared_v1(%b, %s)"


def append(connection: psycopg.Connection[Any], envelopes: Iterable[bytes], generated: list[int] | None = None) -> int:
    """Store events with their deliveries in the connection's transaction; return how many were new (APP-01..05).

    The caller has validated the envelopes.

    Raises `NoActiveDeliverySet`, `EventConflict`, `EventNotRoutable`, `InvalidEnvelope`.
    """
    [(stored,)] = call(connection, _APPEND, (ByteaArray(envelopes), generated))
    return stored


async def append_async(
    connection: psycopg.AsyncConnection[Any], envelopes: Iterable[bytes], generated: list[int] | None = None
) -> int:
    """The same as `append`, on an async connection."""
    [(stored,)] = await call_async(connection, _APPEND, (ByteaArray(envelopes), generated))
    return stored
