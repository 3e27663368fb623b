"""Parses a canonical event envelope, on the consumer's hot path."""

from collections.abc import Mapping
from typing import Final
from uuid import UUID

from seapost.contracts.canonical import check_canonical, encode
from seapost.contracts.envelope import Aggregate, Correlation, Envelope, Tenant, wrong_type
from seapost.contracts.envelope_text import EnvelopeText, fields_of, scan_envelope
from seapost.contracts.examination import JSONValue, escape
from seapost.contracts.identifiers import (
    check_event_id,
    check_event_type,
    check_name,
    check_version,
    read_timestamp,
)
from seapost.model.errors import ContractError

_ENVELOPE_FIELDS: Final = frozenset(
    {
        "eventId",
        "eventType",
        "eventSchemaVersion",
        "producer",
        "aggregate",
        "tenant",
        "correlation",
        "occurredAt",
        "payload",
    }
)
_AGGREGATE_FIELDS: Final = frozenset({"kind", "id", "revision"})
_TENANT_FIELDS: Final = frozenset({"tenantKind", "tenantId", "workspaceId"})
_TENANT_OPTIONAL: Final = frozenset({"projectId"})
_CORRELATION_FIELDS: Final = frozenset({"correlationId"})
_CORRELATION_OPTIONAL: Final = frozenset({"causationId", "operationId", "traceparent"})


def read_envelope(text: bytes) -> Envelope:
    """Parse a canonical envelope. Unknown fields are rejected, and invalid input is never repaired.

    Raises:
        CanonicalError: the bytes are not canonical JSON.
        ContractError: a field is missing, unknown or invalid. The error has its JSON pointer.
    """
    scanned = scan_envelope(text)
    return read_exactly(text) if scanned is None else to_envelope(scanned)


def open_envelope(text: bytes) -> EnvelopeText:
    """Validate a canonical envelope and extract the fields that every consumer needs; `whole` returns the rest.

    Raises the same errors as `read_envelope`.
    """
    scanned = scan_envelope(text)
    if scanned is not None:
        return scanned
    envelope = read_exactly(text)
    return EnvelopeText(
        text,
        str(envelope.event_id),
        envelope.event_type,
        envelope.event_schema_version,
        envelope.correlation.traceparent,
        envelope.payload,
        encode(envelope.payload),
        None,
        None,
    )


def to_envelope(opened: EnvelopeText) -> Envelope:
    """Return all fields of a result of `open_envelope`."""
    if opened.head is None or opened.tail is None:
        return read_exactly(opened.text)
    fields = fields_of(opened.head, opened.tail)
    return Envelope(
        event_id=UUID(opened.event_id),
        event_type=opened.event_type,
        event_schema_version=opened.event_schema_version,
        producer=fields.producer,
        aggregate=Aggregate(fields.aggregate_kind, fields.aggregate_id, fields.aggregate_revision),
        tenant=Tenant(fields.tenant_kind, fields.tenant_id, fields.workspace_id, fields.project_id),
        correlation=Correlation(fields.correlation_id, fields.causation_id, fields.operation_id, opened.traceparent),
        occurred_at=fields.occurred_at,
        payload=opened.payload,
        canonical=opened.text,
    )


def read_exactly(text: bytes) -> Envelope:
    """The slow path: parse any valid envelope field by field, and report the JSON pointer of an invalid value."""
    document = _closed(check_canonical(text), "", _ENVELOPE_FIELDS)
    aggregate = _closed(document["aggregate"], "/aggregate", _AGGREGATE_FIELDS)
    tenant = _closed(document["tenant"], "/tenant", _TENANT_FIELDS, _TENANT_OPTIONAL)
    correlation = _closed(document["correlation"], "/correlation", _CORRELATION_FIELDS, _CORRELATION_OPTIONAL)
    payload = document["payload"]
    if not isinstance(payload, dict):
        raise wrong_type("/payload", "an object")
    # The checks below accept any type and reject non-strings, so the ignored argument types are safe.
    return Envelope(
        event_id=check_event_id(document["eventId"]),  # pyright: ignore[reportArgumentType]
        event_type=check_event_type(document["eventType"]),  # pyright: ignore[reportArgumentType]
        event_schema_version=check_version(document["eventSchemaVersion"]),  # pyright: ignore[reportArgumentType]
        producer=check_name(document["producer"], "/producer"),  # pyright: ignore[reportArgumentType]
        aggregate=Aggregate(**aggregate),  # pyright: ignore[reportArgumentType]
        tenant=Tenant(
            _text(tenant["tenantKind"], "/tenant/tenantKind"),
            _text(tenant["tenantId"], "/tenant/tenantId"),
            _text(tenant["workspaceId"], "/tenant/workspaceId"),
            _optional(tenant, "projectId", "/tenant"),
        ),
        correlation=Correlation(
            _text(correlation["correlationId"], "/correlation/correlationId"),
            _optional(correlation, "causationId", "/correlation"),
            _optional(correlation, "operationId", "/correlation"),
            _optional(correlation, "traceparent", "/correlation"),
        ),
        occurred_at=read_timestamp(document["occurredAt"]),  # pyright: ignore[reportArgumentType]
        payload=payload,
        canonical=text,
    )


def _closed(
    value: JSONValue, pointer: str, required: frozenset[str], optional: frozenset[str] = frozenset()
) -> dict[str, JSONValue]:
    """The value as an object with exactly these fields."""
    if not isinstance(value, dict):
        raise wrong_type(pointer, "an object")
    names = value.keys()
    if names == required:
        return value
    if missing := required - names:
        child_pointer = f"{pointer}/{min(missing)}"
        raise ContractError("A required envelope field is missing", pointer=child_pointer, rule="missing_field")
    if unknown := names - required - optional:
        child_pointer = f"{pointer}/{escape(min(unknown))}"
        raise ContractError("The envelope has an unknown field", pointer=child_pointer, rule="unknown_field")
    return value


def _text(value: JSONValue, pointer: str) -> str:
    if not isinstance(value, str):
        raise wrong_type(pointer, "a string")
    return value


def _optional(document: Mapping[str, JSONValue], name: str, pointer: str) -> str | None:
    """Read an optional string field; null is rejected."""
    return _text(document[name], f"{pointer}/{name}") if name in document else None
