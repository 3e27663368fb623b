"""The consumer's receipts (`functions/inbox/`); sync and async, because they run inside the handler's transaction."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final, NamedTuple
from uuid import UUID

import psycopg

from seapost.store.arrays import ByteaArray, TextArray, UuidArray, columns
from seapost.store.calls import call, call_async

_RECORD: Final = "select seapost.inbox_record_v1(%b, %b, %b, %b, %b)"
_COMMITTED_AT: Final = "select seapost.inbox_committed_at_v1()"
_READ: Final = "select * from seapost.inbox_read_v1(%b, %b, %b, %b, %b)"


class NewReceipt(NamedTuple):
    """A receipt to write if its event is new; `candidate` is the canonical bytes its digest covers."""

    event_id: UUID
    event_digest: bytes
    receipt_ref: str
    candidate: bytes


class Returned(str):
    """A task's return value as JSON, which is to be kept (TSK-08)."""

    __slots__ = ()


class ReceiptWithValue(NewReceipt):
    """A receipt whose statement also stores the task's return value."""

    value: str = ""


@dataclass(frozen=True, slots=True)
class KnownReceipt:
    """The first receipt of an event received before; `result` is `duplicate` or `conflict` (other content)."""

    event_id: UUID
    result: str
    receipt_ref: str
    candidate: bytes
    committed_at: datetime
    event_digest: bytes


@dataclass(frozen=True, slots=True)
class ReadReceipt:
    """The result of a receipt lookup: `found`, `not_found` or `conflicting`. The other fields are None unless found."""

    result: str
    receipt_ref: str | None
    candidate: bytes | None
    committed_at: datetime | None


def record(connection: psycopg.Connection[Any], *, consumer: str, receipts: Sequence[NewReceipt]) -> datetime:
    """Write the receipts that handlers made; return their `committed_at`.

    Raises:
        psycopg.errors.UniqueViolation: an event already has a receipt.
    """
    [(timestamp,)] = call(connection, _RECORD, receipt_arguments(consumer, receipts))
    return timestamp


def committed_at(connection: psycopg.Connection[Any]) -> datetime:
    """The time that receipts written by this transaction carry."""
    [(timestamp,)] = call(connection, _COMMITTED_AT)
    return timestamp


async def read(
    connection: psycopg.AsyncConnection[Any],
    *,
    consumer: str,
    event_id: UUID,
    event_digest: bytes,
    receipt_ref: str,
    receipt_digest: bytes,
) -> ReadReceipt:
    """Read one receipt by its complete identity; receipts cannot be listed or read by recency (RCP rules)."""
    [row] = await call_async(connection, _READ, (consumer, event_id, event_digest, receipt_ref, receipt_digest))
    return ReadReceipt(*row)


def read_sync(
    connection: psycopg.Connection[Any],
    *,
    consumer: str,
    event_id: UUID,
    event_digest: bytes,
    receipt_ref: str,
    receipt_digest: bytes,
) -> ReadReceipt:
    """The same as `read`, on a sync connection."""
    [row] = call(connection, _READ, (consumer, event_id, event_digest, receipt_ref, receipt_digest))
    return ReadReceipt(*row)


def receipt_arguments(consumer: str, receipts: Sequence[NewReceipt]) -> tuple[object, ...]:
    """The arguments of the SQL functions that write receipts."""
    event_ids, digests, references, candidates = columns(receipts, 4)
    return consumer, UuidArray(event_ids), ByteaArray(digests), TextArray(references), ByteaArray(candidates)
