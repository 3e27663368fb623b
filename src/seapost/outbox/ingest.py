"""Appends the event of a message from another sender once, in the caller's transaction (STR-06)."""

from __future__ import annotations

from datetime import datetime
from typing import TYPE_CHECKING, Any, Final, NamedTuple, TypeAlias, Unpack
from uuid import UUID

from seapost.contracts.identifiers import check_identifier
from seapost.model.errors import ContractError
from seapost.outbox.append import EventOptions, Key, Revision, batch_of, prepare, require_transaction
from seapost.outbox.spans import appending_one
from seapost.store import outbox

if TYPE_CHECKING:
    import psycopg

    from seapost.contracts.events import Event

MessageId: TypeAlias = str | bytes | int | UUID

_ID_RULE: Final = "message_id must be a non-empty string or bytes, an integer or a UUID"


class Ingestion(NamedTuple):
    """The arguments of `seapost.outbox_ingest_v1`."""

    source: str
    message_id: bytes
    envelope: bytes
    generated: int
    not_before: datetime | None


def ingestion_of(
    event: Event, source: str, message_id: MessageId, key: Key | None, revision: Revision | None, options: EventOptions
) -> Ingestion:
    """Validate the arguments of `ingest`, and serialize its event."""
    if isinstance(message_id, int | UUID) and not isinstance(message_id, bool):
        message_id = str(message_id)
    if not isinstance(message_id, str | bytes) or not message_id:
        raise ContractError(_ID_RULE, pointer="/message_id", rule="message_id")
    batch = batch_of([prepare(event, key=key, revision=revision, **options)])
    return Ingestion(
        check_identifier(source, "/source"),
        message_id if isinstance(message_id, bytes) else message_id.encode(errors="surrogatepass"),
        batch.envelopes[0],
        batch.generated[0] if batch.generated else 0,
        batch.not_before[0] if batch.not_before else None,
    )


def ingest(
    connection: psycopg.Connection[Any],
    event: Event,
    *,
    source: str,
    message_id: MessageId,
    key: Key | None = None,
    revision: Revision | None = None,
    **options: Unpack[EventOptions],
) -> UUID | None:
    """Append the event of an incoming webhook or foreign message once. Return its ID, or None for a repeat.

    Takes the arguments of `append`, and raises its errors. Answer the sender only after the commit.

    Args:
        source: the sender, in 1 to 200 characters. Each source has its own message IDs.
        message_id: the sender's ID, of any length and form. `17` and `"17"` are the same ID.

    Raises:
        EventConflict: the message was ingested with another event type, payload, tenant or key.
    """
    with appending_one(event):
        arguments = ingestion_of(event, source, message_id, key, revision, options)
        require_transaction(connection)
        return outbox.ingest(connection, arguments)


async def ingest_async(
    connection: psycopg.AsyncConnection[Any],
    event: Event,
    *,
    source: str,
    message_id: MessageId,
    key: Key | None = None,
    revision: Revision | None = None,
    **options: Unpack[EventOptions],
) -> UUID | None:
    """The same as `ingest`, on an async connection."""
    with appending_one(event):
        arguments = ingestion_of(event, source, message_id, key, revision, options)
        require_transaction(connection)
        return await outbox.ingest_async(connection, arguments)
