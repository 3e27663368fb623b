"""Append, ingest and cancel, sync and async, because they run inside the caller's own transaction."""

from collections.abc import Sequence
from datetime import datetime
from typing import Any, Final, LiteralString, NamedTuple
from uuid import UUID

import psycopg

from seapost.database.sqlstates import translated_cause
from seapost.store.arrays import ByteaArray
from seapost.store.calls import call, call_async

_APPEND: Final = "select seapost.outbox_append_prepared_v4(%b, %s, %s::timestamptz[], %s, %s, %b, null)"
INGEST: Final = "select seapost.outbox_ingest_v2(%s, %s, %s, %s, %s, %s, %s::text::jsonb, true)"
_APPEND_WITH_NAMES: Final = (
    "select seapost.outbox_append_prepared_v4("
    "cast(%s as bytea[]), cast(%s as int[]), cast(%s as timestamptz[]), null, null, null, cast(%s as text[]))"
)
_REPLACE: Final = "select seapost.outbox_append_named_v1(%s, %s, cast(%s as timestamptz), true, cast(%s as int), true)"
_CANCEL: Final = "select seapost.outbox_cancel_v1(cast(%s as uuid), cast(%s as text))"


class Statement(NamedTuple):
    """A statement that returns one value, for any driver."""

    query: LiteralString
    arguments: tuple[object, ...]

    def numbered(self, prefix: str) -> str:
        """The query with placeholders such as `$1` or `:p1`."""
        return self.query % tuple(f"{prefix}{number}" for number in range(1, len(self.arguments) + 1))


class AppendArguments(NamedTuple):
    """The arguments of `seapost.outbox_append_prepared_v4`. `names` is None unless an event has one."""

    envelopes: list[bytes]
    generated: list[int] | None = None
    not_before: list[datetime | None] | None = None
    event_type: str | None = None
    schema_version: str | None = None
    headers: bytes | None = None
    names: list[str | None] | None = None


def named_append(batch: AppendArguments) -> Statement:
    """Appends a batch that has names, and returns how many events were new."""
    return Statement(_APPEND_WITH_NAMES, (*batch[:3], batch.names))


def replacement(envelope: bytes, name: str, not_before: datetime | None, generated: int) -> Statement:
    """Appends an event in place of the waiting one of its name, and returns what became of that one."""
    return Statement(_REPLACE, (envelope, name, not_before, generated))


def cancellation(event_id: UUID | None, name: str | None) -> Statement:
    """Cancels an event by its ID or name, and returns what became of it."""
    return Statement(_CANCEL, (event_id, name))


def run(connection: psycopg.Connection[Any], statement: Statement) -> Any:  # noqa: ANN401 - a value of the driver
    """The value of a statement."""
    with translated_cause():
        return call(connection, *statement)[0][0]


async def run_async(connection: psycopg.AsyncConnection[Any], statement: Statement) -> Any:  # noqa: ANN401 - as in `run`
    """The same as `run`, on an async connection."""
    with translated_cause():
        return (await call_async(connection, *statement))[0][0]


def append(connection: psycopg.Connection[Any], batch: AppendArguments) -> int:
    """Store events with their deliveries in the connection's transaction; return how many were new (APP-01..05).

    The caller has validated the envelopes.

    Raises `NoActiveDeliverySet`, `EventConflict`, `EventNotRoutable`, `InvalidEnvelope`.
    """
    return run(connection, _append(batch))


async def append_async(connection: psycopg.AsyncConnection[Any], batch: AppendArguments) -> int:
    """The same as `append`, on an async connection."""
    return await run_async(connection, _append(batch))


def _append(batch: AppendArguments) -> Statement:
    return named_append(batch) if batch.names else Statement(_APPEND, (ByteaArray(batch.envelopes), *batch[1:-1]))


def ingest(connection: psycopg.Connection[Any], arguments: Sequence[object]) -> UUID | None:
    """Store the event of a foreign message and return its ID; None if the message has been ingested before."""
    return run(connection, Statement(INGEST, tuple(arguments)))


async def ingest_async(connection: psycopg.AsyncConnection[Any], arguments: Sequence[object]) -> UUID | None:
    """The same as `ingest`, on an async connection."""
    return await run_async(connection, Statement(INGEST, tuple(arguments)))
