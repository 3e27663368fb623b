"""The wire format `seapost.delivery.v1`: a request has a batch of deliveries, and its response one result for each.

Envelopes, receipts and acknowledgements are sent as strings that hold their exact canonical text, so that no
intermediate JSON library can re-serialize them; their digests cover those bytes (F36).

Reading is strict on both ends: I-JSON without duplicate names, no unknown field, every size limited. A body that
serializes back to the same bytes has no duplicate names, so it is parsed only once. Any other body, and every error,
goes through the contract classes.

This module has those classes, and writes and reads requests. `wire_responses` does that for responses.
"""

from operator import attrgetter, itemgetter
from types import GenericAlias
from typing import Annotated, Final, Literal, TypeAlias, cast
from uuid import UUID

import orjson
from pydantic import Field, TypeAdapter, ValidationError

from seapost.contracts.canonical import DocumentLimits, parse, write_plain
from seapost.contracts.contract import Contract, refusal
from seapost.contracts.fields import Digest, EventId, EventType, Label, Name, Version
from seapost.contracts.identifiers import uuid_of
from seapost.model.delivery_set import DefinitionQuad
from seapost.model.errors import ContractError
from seapost.transport.protocol import DEFINITIONS_MAX, DeliveryRequest, IncomingDelivery
from seapost.transport.wire_revisions import WireRevisions, read_revision, revision_document

PROTOCOL: Final = "seapost.delivery.v1"
MEDIA_TYPE: Final = "application/json"
PATH: Final = "/seapost/v1/deliveries"
RECEIPT_PATH: Final = "/seapost/v1/receipts/read"

DELIVERIES_MAX: Final = 10_000
ENVELOPE_CHARACTERS_MAX: Final = 1_048_576
RECEIPT_CHARACTERS_MAX: Final = 65_536


Counter = Annotated[int, Field(ge=1, le=2**53 - 1)]
AttemptId = Annotated[str, Field(pattern=r"^[1-9][0-9]{0,18}$")]
"""A 64-bit number as a decimal string: as a JSON number, other languages would round it."""


class WireMember(Contract):
    """The route of a delivery: the identity of its delivery set, and the event type and schema version."""

    delivery_set_version: Label
    delivery_set_definition_schema_version: Version
    delivery_set_definition_digest_algorithm_version: Label
    delivery_set_definition_digest: Digest
    event_type: EventType
    event_schema_version: Version


class WireDelivery(Contract):
    """One delivery; `member` is its position in `members`, counted from 0."""

    event_id: EventId
    attempt_id: AttemptId
    attempt_number: Counter
    member: Annotated[int, Field(ge=0, le=DELIVERIES_MAX)]
    event_envelope_digest_algorithm_version: Label
    event_envelope_sha256: Digest
    envelope: Annotated[str, Field(max_length=ENVELOPE_CHARACTERS_MAX)]


class WireRequest(Contract):
    """The body of a delivery request. `definitions` and `revisions` are present only if the consumer asked for them."""

    protocol: Literal["seapost.delivery.v1"]
    destination: Name
    consumer_name: Name
    members: Annotated[list[WireMember], Field(min_length=1, max_length=DELIVERIES_MAX)]
    deliveries: Annotated[list[WireDelivery], Field(min_length=1, max_length=DELIVERIES_MAX)]
    definitions: Annotated[list[str], Field(min_length=1, max_length=DEFINITIONS_MAX)] | None = None
    revisions: WireRevisions | None = None


class WireAcknowledged(Contract):
    """The consumer applied the event; receipt and acknowledgement are canonical JSON texts."""

    event_id: EventId
    outcome: Literal["acknowledged"]
    receipt: Annotated[str, Field(max_length=RECEIPT_CHARACTERS_MAX)]
    ack: Annotated[str, Field(max_length=RECEIPT_CHARACTERS_MAX)]


class WireRetryable(Contract):
    """Try again later."""

    event_id: EventId
    outcome: Literal["retryable"]
    code: Annotated[str, Field(max_length=64)]
    reference: Annotated[str, Field(max_length=200)] | None = None
    retry_after_seconds: float | None = None
    failure: Annotated[str, Field(max_length=200)] | None = None
    message: str | None = None
    traceback: str | None = None


class WireNonRetryable(Contract):
    """The event failed permanently and will be quarantined."""

    event_id: EventId
    outcome: Literal["non_retryable"]
    code: Annotated[str, Field(max_length=64)]
    reference: Annotated[str, Field(max_length=200)] | None = None
    failure: Annotated[str, Field(max_length=200)] | None = None
    message: str | None = None
    traceback: str | None = None


WireResult = Annotated[WireAcknowledged | WireRetryable | WireNonRetryable, Field(discriminator="outcome")]


class WireResponse(Contract):
    """The body of a 200 response: one result for each delivery, in the order of the request."""

    protocol: Literal["seapost.delivery.v1"]
    results: Annotated[list[WireResult], Field(max_length=DELIVERIES_MAX)]


_Row: TypeAlias = tuple[str, str, int, int, str, str, str]
"""The fields of a `WireDelivery`, in their order."""

_FIELDS: Final = WireDelivery.model_fields
_ROW_RULES: Final = GenericAlias(tuple, tuple(field.rebuild_annotation() for field in _FIELDS.values()))
_ROWS: Final = TypeAdapter(cast("type[list[_Row]]", GenericAlias(list, _ROW_RULES)))
_row_of_document: Final = itemgetter(*(field.alias for field in _FIELDS.values()))
_row_of_model: Final = attrgetter(*_FIELDS)
PARSE_ERRORS: Final = (AttributeError, LookupError, TypeError, ValueError)
"""What orjson and pydantic raise, and what reading a document of another shape does."""


def encode_request(request: DeliveryRequest) -> bytes:
    """Write the body for a batch; equal members are named once."""
    members: dict[tuple[object, ...], int] = {}
    deliveries: list[dict[str, object]] = []
    for item in request.deliveries:
        coordinates = (item.definition, item.event_type, item.schema_version)
        deliveries.append(
            {
                "eventId": writable_id(item.event_id),
                "attemptId": str(item.attempt_id),
                "attemptNumber": item.attempt_number,
                "member": members.setdefault(coordinates, len(members)),
                "eventEnvelopeDigestAlgorithmVersion": item.digest_algorithm,
                "eventEnvelopeSha256": item.digest.hex(),
                "envelope": item.envelope.decode(),
            }
        )
    return write_plain(
        {
            "protocol": PROTOCOL,
            "destination": request.destination,
            "consumerName": request.consumer_name,
            "members": [_member_document(*coordinates) for coordinates in members],  # pyright: ignore[reportArgumentType]
            "deliveries": deliveries,
            **({"definitions": [one.decode() for one in request.definitions]} if request.definitions else {}),
            **({"revisions": list(map(revision_document, request.revisions))} if request.revisions else {}),
        }
    )


def writable_id(event_id: UUID) -> UUID | str:
    """Leave the formatting to orjson, which is faster than `str` but rejects subclasses of UUID."""
    return event_id if type(event_id) is UUID else str(event_id)


def _member_document(definition: DefinitionQuad, event_type: str, schema_version: str) -> dict[str, object]:
    return {
        "deliverySetVersion": definition.version,
        "deliverySetDefinitionSchemaVersion": definition.schema_version,
        "deliverySetDefinitionDigestAlgorithmVersion": definition.digest_algorithm_version,
        "deliverySetDefinitionDigest": definition.digest,
        "eventType": event_type,
        "eventSchemaVersion": schema_version,
    }


def decode_request(body: bytes, *, body_bytes_max: int, deliveries_max: int = DELIVERIES_MAX) -> DeliveryRequest:
    """Read a delivery request.

    Raises:
        ContractError: the body is no request of this protocol, with the pointer of the first problem.
        LimitExceeded: it is too large, or has more than `deliveries_max` deliveries.
    """
    request, rows = _read_canonical_request(body, body_bytes_max) or _read_request(body, body_bytes_max)
    if len(rows) > deliveries_max:
        message = f"A request must contain at most {deliveries_max} deliveries"
        raise ContractError(message, pointer="/deliveries", rule="deliveries_max")
    members = [
        DefinitionQuad(
            member.delivery_set_version,
            member.delivery_set_definition_schema_version,
            member.delivery_set_definition_digest_algorithm_version,
            member.delivery_set_definition_digest,
        )
        for member in request.members
    ]
    deliveries: list[IncomingDelivery] = []
    for event_id, attempt_id, attempt_number, index, algorithm, digest, envelope in rows:
        if index >= len(members):
            message = "The delivery's member must be an index into members"
            raise ContractError(message, pointer=f"/deliveries/{len(deliveries)}/member", rule="member")
        member = request.members[index]
        deliveries.append(
            IncomingDelivery(
                uuid_of(int(event_id.replace("-", ""), 16)),
                int(attempt_id),
                attempt_number,
                members[index],
                member.event_type,
                member.event_schema_version,
                algorithm,
                bytes.fromhex(digest),
                envelope.encode(),
            )
        )
    definitions = tuple(one.encode() for one in request.definitions or ())
    revisions = tuple(map(read_revision, request.revisions or ()))
    return DeliveryRequest(
        request.destination, request.consumer_name, tuple(deliveries), None, definitions, revisions=revisions
    )


def _read_canonical_request(body: bytes, body_bytes_max: int) -> tuple[WireRequest, list[_Row]] | None:
    """Fast path of `_read_request` that builds a model only for the first delivery; None to fall back."""
    if len(body) > body_bytes_max:
        return None
    try:
        value = orjson.loads(body)
        items = value["deliveries"]
        if len(items) > DELIVERIES_MAX or set(map(len, items)) != {len(_FIELDS)} or write_plain(value) != body:
            return None
        request = _read_request(write_plain(value | {"deliveries": items[:1]}), body_bytes_max)[0]
        rows = _ROWS.validate_python(list(map(_row_of_document, items)), strict=True)
    except (ContractError, *PARSE_ERRORS):
        return None
    return None if any("\0" in row[-1] for row in rows) else (request, rows)


def _read_request(body: bytes, body_bytes_max: int) -> tuple[WireRequest, list[_Row]]:
    value = parse(body, limits=body_limits(body_bytes_max))
    try:
        request = WireRequest.model_validate_json(body, by_alias=True, by_name=False)
    except ValidationError as error:
        raise refusal(error, value) from None
    return request, list(map(_row_of_model, request.deliveries))


def body_limits(body_bytes_max: int) -> DocumentLimits:
    """The limits on the JSON of a request or response."""
    return DocumentLimits(
        bytes_max=body_bytes_max, depth_max=6, items_max=20 * DELIVERIES_MAX, string_max=ENVELOPE_CHARACTERS_MAX
    )
