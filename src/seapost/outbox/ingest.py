"""Appends the event of a message from another sender once, in the caller's transaction (STR-06)."""

from datetime import datetime
from typing import Any, Final, NamedTuple, TypeAlias, Unpack
from uuid import UUID

import psycopg

from seapost.contracts.events import Event
from seapost.contracts.identifiers import check_identifier
from seapost.model.errors import ContractError
from seapost.outbox import route_check
from seapost.outbox.append import EventOptions, Key, Revision, batch_of, prepare, require_transaction
from seapost.outbox.repeats import fields_of
from seapost.outbox.spans import appending_one
from seapost.store import outbox

MessageId: TypeAlias = str | bytes | int | UUID

_ID_RULE: Final = "message_id must be a non-empty string or bytes, an integer or a UUID"


class Ingestion(NamedTuple):
    """The arguments of `seapost.outbox_ingest_v2`."""

    source: str
    message_id: bytes
    envelope: bytes
    generated: int
    not_before: datetime | None
    compare_content: bool = True
    fields: str | None = None


def ingestion_of(
    event: Event,
    source: str,
    message_id: MessageId,
    key: Key | None,
    revision: Revision | None,
    options: EventOptions,
    *,
    compare_content: bool = True,
) -> Ingestion:
    """Validate the arguments of `ingest`, and serialize its event."""
    if isinstance(message_id, int | UUID) and not isinstance(message_id, bool):
        try:
            message_id = str(message_id)
        except ValueError:  # Python limits the digits
            raise ContractError("message_id is too large; pass a string", pointer="/message_id", rule="range") from None
    if not isinstance(message_id, str | bytes) or not message_id:
        raise ContractError(_ID_RULE, pointer="/message_id", rule="message_id")
    if type(compare_content) is not bool:
        raise ContractError("compare_content must be True or False", pointer="/compare_content", rule="wrong_type")
    if options.get("name") is not None:
        message = "ingest takes no name; cancel its event by the ID that it returns"
        raise ContractError(message, pointer="/name", rule="unknown_field")
    batch = batch_of([prepare(event, key=key, revision=revision, **options)])
    return Ingestion(
        check_identifier(source, "/source"),
        message_id if isinstance(message_id, bytes) else message_id.encode(errors="surrogatepass"),
        batch.envelopes[0],
        batch.generated[0] if batch.generated else 0,
        batch.not_before[0] if batch.not_before else None,
        compare_content,
        fields_of(event) if compare_content else None,
    )


def ingest(
    connection: psycopg.Connection[Any],
    event: Event,
    *,
    source: str,
    message_id: MessageId,
    compare_content: bool = True,
    key: Key | None = None,
    revision: Revision | None = None,
    **options: Unpack[EventOptions],
) -> UUID | None:
    """Append the event of an incoming webhook or foreign message once. Return its ID, or None for a repeat.

    Takes the arguments of `append`, and raises its errors. Answer the sender only after the commit.

    Args:
        source: the sender, in 1 to 200 characters. Each source has its own message IDs.
        message_id: the sender's ID, of any length and form. `17` and `"17"` are the same ID.
        compare_content: pass False if the sender changes a message between attempts, as with a retry counter. Any
            later message with the ID is then a repeat.

    Raises:
        EventConflict: the message was ingested with another event type, payload, tenant or key. A field that a
            release has added, and that holds its default, or has removed is no difference.
    """
    with appending_one(event):
        arguments = ingestion_of(event, source, message_id, key, revision, options, compare_content=compare_content)
        require_transaction(connection)
        event_id = outbox.ingest(connection, arguments)
        route_check.compare_if_due(connection)
        return event_id


async def ingest_async(
    connection: psycopg.AsyncConnection[Any],
    event: Event,
    *,
    source: str,
    message_id: MessageId,
    compare_content: bool = True,
    key: Key | None = None,
    revision: Revision | None = None,
    **options: Unpack[EventOptions],
) -> UUID | None:
    """The same as `ingest`, on an async connection."""
    with appending_one(event):
        arguments = ingestion_of(event, source, message_id, key, revision, options, compare_content=compare_content)
        require_transaction(connection, is_async=True)
        event_id = await outbox.ingest_async(connection, arguments)
        await route_check.compare_if_due_async(connection)
        return event_id
