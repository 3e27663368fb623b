"""Serializes an envelope whose header is validated, so that only the payload needs the canonical JSON checks."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime
from functools import lru_cache
from typing import Final, NamedTuple
from uuid import UUID

import orjson
import uuid_utils

from seapost.contracts.canonical import DEFAULT_LIMITS, JSONValue, encode, write_plain
from seapost.contracts.envelope_text import HEAD_VALUES, payload_text_of
from seapost.contracts.identifiers import (
    AGGREGATE_KIND_LENGTH_MAX,
    UUID_VERSION,
    check_event_type,
    check_name,
    check_version,
    uuid_of,
    write_timestamp,
)
from seapost.model.errors import ContractError

HEAD_BYTES: Final = 16_384
"""More bytes than an envelope has around its payload."""

_FITS_ANY_ENVELOPE: Final = replace(
    DEFAULT_LIMITS,
    bytes_max=DEFAULT_LIMITS.bytes_max - HEAD_BYTES,
    depth_max=DEFAULT_LIMITS.depth_max - 1,
    items_max=DEFAULT_LIMITS.items_max - HEAD_VALUES,
)


class Names(NamedTuple):
    """The header fields that the events of one class share."""

    event_type: str
    schema_version: str
    producer: str
    aggregate_kind: str


def checked_names(event_type: str, schema_version: str, producer: str, aggregate_kind: str) -> Names:
    """Validate the names, once for each combination; raises `ContractError`."""
    try:
        return _checked_names(event_type, schema_version, producer, aggregate_kind)
    except TypeError:  # an unhashable value, which the checks report by its field
        return _checked_names.__wrapped__(event_type, schema_version, producer, aggregate_kind)


@lru_cache(maxsize=4_096, typed=True)
def _checked_names(event_type: str, schema_version: str, producer: str, aggregate_kind: str) -> Names:
    return Names(
        check_event_type(event_type),
        check_version(schema_version),
        check_name(producer, "/producer"),
        check_name(aggregate_kind, "/aggregate/kind", AGGREGATE_KIND_LENGTH_MAX),
    )


def identity_of(event_id: UUID | None) -> tuple[UUID, str]:
    """The given event ID or a new one, with its text; raises `ContractError` unless it is a UUIDv7."""
    if event_id is None:
        fresh = uuid_utils.uuid7()
        return uuid_of(fresh.int), str(fresh)
    text = str(event_id)
    if getattr(event_id, "version", None) != UUID_VERSION or text[19] not in "89ab":  # the variant of RFC 9562
        message = "The event ID must be a version 7 UUID; use seapost.new_event_id()"
        raise ContractError(message, pointer="/eventId", rule="event_id")
    return event_id, text


def write_envelope(
    payload: dict[str, JSONValue],
    names: Names,
    *,
    event_id: str,
    key: str,
    revision: int,
    tenant: Mapping[str, JSONValue],
    correlation: Mapping[str, JSONValue],
    occurred_at: datetime | None,
) -> tuple[bytes, bytes]:
    """The canonical bytes of the envelope and of its payload. The caller has validated the identifiers."""
    document: dict[str, object] = {
        "aggregate": {"id": key, "kind": names.aggregate_kind, "revision": revision},
        "correlation": correlation,
        "eventId": event_id,
        "eventSchemaVersion": names.schema_version,
        "eventType": names.event_type,
        "occurredAt": _now() if occurred_at is None else write_timestamp(occurred_at),
        "payload": payload,
        "producer": names.producer,
        "tenant": tenant,
    }
    try:
        text = encode(payload, limits=_FITS_ANY_ENVELOPE)
    except ContractError:
        pass  # invalid or close to a limit: the whole document decides, and gives the error its pointer
    else:
        document["payload"] = orjson.Fragment(text)
        return write_plain(document), text
    envelope = encode(document)
    return envelope, payload_text_of(envelope)


def _now() -> str:
    return datetime.now(UTC).isoformat("T", "microseconds").replace("+00:00", "Z")
