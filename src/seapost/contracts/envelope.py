"""The canonical event envelope, and its serialization on the producer's hot path. `envelope_reader` parses it.

The envelope contains the payload, and its digest is the SHA-256 of its canonical bytes (REF-01). Both
directions use plain dicts, and identifiers are validated once, on input.
`envelope_contract.CanonicalEventEnvelope` is the same structure as a published contract; a test checks
that the two accept the same documents.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from hashlib import sha256
from typing import Final
from uuid import UUID

import uuid_utils.compat

from seapost.contracts import round_trip
from seapost.contracts.canonical import encode
from seapost.contracts.envelope_text import payload_text_of
from seapost.contracts.events import DEFAULT_PRODUCERS, UNNAMED_PRODUCER, Event, reader_of
from seapost.contracts.examination import INTEGER_MAX, JSONValue
from seapost.contracts.identifiers import (
    AGGREGATE_KIND_LENGTH_MAX,
    UUID_VERSION,
    check_event_type,
    check_identifier,
    check_name,
    check_traceparent,
    check_version,
    write_timestamp,
)
from seapost.contracts.prepared import GENERATED_TIME, PreparedEvent, flagged, write_header
from seapost.contracts.wire_form import lossless
from seapost.model.errors import ContractError

TENANT_KINDS: Final = frozenset({"organization", "user"})


@dataclass(frozen=True, slots=True)
class Aggregate:
    """The entity that an event is about: its kind, ID and revision. Revisions start at 1."""

    kind: str
    id: str
    revision: int

    def __post_init__(self) -> None:
        """Validate the kind, ID and revision."""
        check_name(self.kind, "/aggregate/kind", AGGREGATE_KIND_LENGTH_MAX)
        check_identifier(self.id, "/aggregate/id")
        if type(self.revision) is not int or not 1 <= self.revision <= INTEGER_MAX:
            message = "The revision must be an integer from 1 to 2^53-1"
            raise ContractError(message, pointer="/aggregate/revision", rule="revision")


@dataclass(frozen=True, slots=True)
class Tenant:
    """The tenant that owns an event (REF-12).

    `kind` must be `organization` or `user`, and IDs are case-sensitive. An instance is validated on construction and
    can be reused for many events.
    """

    kind: str
    id: str
    workspace_id: str
    project_id: str | None = None

    def __post_init__(self) -> None:
        """Validate the kind and ID."""
        if self.kind not in TENANT_KINDS:
            message = "The tenant kind must be 'organization' or 'user'"
            raise ContractError(message, pointer="/tenant/tenantKind", rule="not_in_enumeration")
        check_identifier(self.id, "/tenant/tenantId")
        check_identifier(self.workspace_id, "/tenant/workspaceId")
        if self.project_id is not None:
            check_identifier(self.project_id, "/tenant/projectId")

    @property
    def document(self) -> Mapping[str, JSONValue]:
        """The fields by their JSON names, in a new dictionary."""
        document = {"tenantKind": self.kind, "tenantId": self.id, "workspaceId": self.workspace_id}
        return document if self.project_id is None else {**document, "projectId": self.project_id}


SINGLE_TENANT: Final = Tenant("organization", "default", "default")
"""The default tenant, for single-tenant applications."""


@dataclass(frozen=True, slots=True)
class Correlation:
    """Correlation and causation IDs of an event, validated on construction.

    `traceparent` carries W3C Trace Context from the producer's transaction to the consumer's handler.
    """

    correlation_id: str
    causation_id: str | None = None
    operation_id: str | None = None
    traceparent: str | None = None

    def __post_init__(self) -> None:
        """Validate the IDs and the trace context."""
        check_identifier(self.correlation_id, "/correlation/correlationId")
        if self.causation_id is not None:
            check_identifier(self.causation_id, "/correlation/causationId")
        if self.operation_id is not None:
            check_identifier(self.operation_id, "/correlation/operationId")
        if self.traceparent is not None:
            check_traceparent(self.traceparent)

    @property
    def document(self) -> Mapping[str, JSONValue]:
        """The fields that are set, by their JSON names, in a new dictionary."""
        document = {
            "correlationId": self.correlation_id,
            "causationId": self.causation_id,
            "operationId": self.operation_id,
            "traceparent": self.traceparent,
        }
        return {name: value for name, value in document.items() if value is not None}


@dataclass(frozen=True, slots=True)
class Envelope:
    """An envelope as a consumer reads it.

    Attributes:
        payload: the producer's payload, to be decoded by the class of its event type and schema version.
        canonical: the exact bytes received; the digest is computed from them.
    """

    event_id: UUID
    event_type: str
    event_schema_version: str
    producer: str
    aggregate: Aggregate
    tenant: Tenant
    correlation: Correlation
    occurred_at: datetime
    payload: dict[str, JSONValue]
    canonical: bytes = field(repr=False)

    @property
    def digest(self) -> bytes:
        """SHA-256 of the canonical bytes, 32 bytes (`eventEnvelopeSha256`)."""
        return sha256(self.canonical).digest()


def new_event_id() -> UUID:
    """Return a new UUIDv7. The IDs sort by creation time, which keeps indexes compact."""
    return uuid_utils.compat.uuid7()


def build_envelope(
    event: Event,
    *,
    key: str,
    revision: int,
    tenant: Tenant,
    producer: str | None = None,
    correlation: Correlation | None = None,
    occurred_at: datetime | None = None,
    event_id: UUID | None = None,
) -> PreparedEvent:
    """Write the envelope of one event.

    Args:
        event: the payload; its class names the event type, schema version and aggregate kind.
        key: the aggregate ID.
        revision: the aggregate's revision after this event, from 1.
        tenant: the tenant that owns the event.
        producer: used when the event's class names none; by default that of its `Application`, or `app`.
        correlation: defaults to the event's own ID.
        occurred_at: a timezone-aware datetime. Defaults to now.
        event_id: a UUIDv7, generated by default. Reuse an ID to make the append idempotent.

    Raises:
        ContractError: an argument is invalid, or the event would not reach a consumer unchanged.
        CanonicalError, LimitExceeded: the payload has no canonical form.
    """
    _require(event, Event, "/payload")
    kind = type(event)
    reader = reader_of(kind)

    def write() -> PreparedEvent:
        payload = round_trip.payload_of(event)
        prepared = build_envelope_of(
            payload,
            event_type=kind.event_type,
            event_schema_version=kind.event_schema_version,
            producer=kind.event_producer or producer or DEFAULT_PRODUCERS.get(reader, UNNAMED_PRODUCER),
            aggregate=Aggregate(kind.aggregate_kind, key, revision),
            tenant=tenant,
            correlation=correlation,
            occurred_at=occurred_at,
            event_id=event_id,
        )
        round_trip.check_round_trip(event, reader, payload, payload_text_of(prepared.envelope))
        return prepared

    try:
        return write()
    except ContractError:
        pass  # pydantic's default form is tried first, so that classes it works for keep the bytes of stored events
    with lossless():
        return write()


def build_envelope_of(
    payload: dict[str, JSONValue],
    *,
    event_type: str,
    event_schema_version: str,
    producer: str,
    aggregate: Aggregate,
    tenant: Tenant,
    correlation: Correlation | None = None,
    occurred_at: datetime | None = None,
    event_id: UUID | None = None,
) -> PreparedEvent:
    """Write the envelope of a payload that is already a JSON object; see `build_envelope`."""
    identity = new_event_id() if event_id is None else event_id
    id_text = str(identity)
    if getattr(identity, "version", None) != UUID_VERSION or id_text[19] not in "89ab":  # the variant of RFC 9562
        message = "The event ID must be a version 7 UUID; use seapost.new_event_id()"
        raise ContractError(message, pointer="/eventId", rule="event_id")
    _require(payload, dict, "/payload")
    _require(tenant, Tenant, "/tenant")
    if correlation is not None:
        _require(correlation, Correlation, "/correlation")
    if occurred_at is not None:
        _require(occurred_at, datetime, "/occurredAt")
    moment = write_timestamp(datetime.now(UTC) if occurred_at is None else occurred_at)
    envelope = encode(
        {
            "eventId": id_text,
            "eventType": check_event_type(event_type),
            "eventSchemaVersion": check_version(event_schema_version),
            "producer": check_name(producer, "/producer"),
            "aggregate": {"kind": aggregate.kind, "id": aggregate.id, "revision": aggregate.revision},
            "tenant": tenant.document,
            "correlation": {"correlationId": id_text} if correlation is None else correlation.document,
            "occurredAt": moment,
            "payload": payload,
        }
    )
    generated = GENERATED_TIME if event_id is not None and occurred_at is None else 0
    header = write_header(id_text, moment, aggregate.revision, aggregate.kind, aggregate.id)
    return flagged(PreparedEvent(identity, event_type, event_schema_version, envelope), generated, header)


def _require(value: object, kind: type, pointer: str) -> None:
    if not isinstance(value, kind):
        raise wrong_type(pointer, f"of type {kind.__name__}, not {type(value).__name__}")


def wrong_type(pointer: str, expected: str) -> ContractError:
    """The error for a field whose value is not `expected`."""
    return ContractError(f"The value must be {expected}", pointer=pointer, rule="wrong_type")
