"""The wire format `seapost.delivery.v1`: a request has a batch of deliveries, and its response one result for each.

Envelopes, receipts and acknowledgements are sent as strings that hold their exact canonical text, so that no
intermediate JSON library can re-serialize them; their digests cover those bytes (F36).

Reading is strict on both ends: I-JSON without duplicate names, no unknown field, every size limited. A body that
serializes back to the same bytes has no duplicate names, so it is parsed only once. Any other body, and every error,
goes through the contract classes.
"""

import re
from collections.abc import Sequence
from dataclasses import replace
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
from seapost.model.error_text import bounded_traceback
from seapost.model.errors import ContractError
from seapost.model.failure import INFERRED, INVALID_ANSWER, Blame, Failure, Want
from seapost.model.outcome import (
    NON_RETRYABLE_CODES,
    RETRYABLE_CODES,
    Acknowledged,
    ErrorCode,
    NonRetryable,
    Outcome,
    Retryable,
)
from seapost.model.reference_labels import NO_RESULTS, NOT_STARTED
from seapost.transport.protocol import DEFINITIONS_MAX, DeliveryRequest, IncomingDelivery
from seapost.transport.wire_revisions import WireRevisions, read_revision, revision_document

PROTOCOL: Final = "seapost.delivery.v1"
MEDIA_TYPE: Final = "application/json"
PATH: Final = "/seapost/v1/deliveries"
RECEIPT_PATH: Final = "/seapost/v1/receipts/read"

DELIVERIES_MAX: Final = 10_000
ENVELOPE_CHARACTERS_MAX: Final = 1_048_576
RECEIPT_CHARACTERS_MAX: Final = 65_536
RETRY_AFTER_SECONDS_MAX: Final = 10**9

_REFERENCE: Final = re.compile(r"[A-Za-z0-9_-]{1,64}", re.ASCII)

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
_PARSE_ERRORS: Final = (AttributeError, LookupError, TypeError, ValueError)
"""What orjson and pydantic raise, and what reading a document of another shape does."""


def encode_request(request: DeliveryRequest) -> bytes:
    """Write the body for a batch; equal members are named once."""
    members: dict[tuple[object, ...], int] = {}
    deliveries: list[dict[str, object]] = []
    for item in request.deliveries:
        coordinates = (item.definition, item.event_type, item.schema_version)
        deliveries.append(
            {
                "eventId": _writable(item.event_id),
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


def _writable(event_id: UUID) -> UUID | str:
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
    except (ContractError, *_PARSE_ERRORS):
        return None
    return None if any("\0" in row[-1] for row in rows) else (request, rows)


def _read_request(body: bytes, body_bytes_max: int) -> tuple[WireRequest, list[_Row]]:
    value = parse(body, limits=_limits(body_bytes_max))
    try:
        request = WireRequest.model_validate_json(body, by_alias=True, by_name=False)
    except ValidationError as error:
        raise refusal(error, value) from None
    return request, list(map(_row_of_model, request.deliveries))


def encode_response(request: DeliveryRequest, outcomes: Sequence[Outcome], *, text_bytes_max: int = 0) -> bytes:
    """Write the body of the answer to `request`.

    Args:
        text_bytes_max: capacity in each result for a failure's message and traceback.
    """
    return write_plain(
        {
            "protocol": PROTOCOL,
            "results": [
                _result_document(delivery.event_id, outcome, text_bytes_max)
                for delivery, outcome in zip(request.deliveries, outcomes, strict=True)
            ],
        }
    )


def _result_document(event_id: UUID, outcome: Outcome, text_bytes_max: int) -> dict[str, object]:
    match outcome:
        case Acknowledged():
            return {
                "eventId": _writable(event_id),
                "outcome": "acknowledged",
                "receipt": outcome.receipt.decode(),
                "ack": outcome.ack.decode(),
            }
        case Retryable(code, reference, retry_after_seconds):
            document: dict[str, object] = {"eventId": str(event_id), "outcome": "retryable", "code": code.value}
            if retry_after_seconds is not None:
                document["retryAfterSeconds"] = min(retry_after_seconds, RETRY_AFTER_SECONDS_MAX)
        case NonRetryable(code, reference):
            document = {"eventId": str(event_id), "outcome": "non_retryable", "code": code.value}
    if reference is not None:
        document["reference"] = reference
    document["failure"] = str(outcome.failure)
    return document | _text_fields(outcome, text_bytes_max) if text_bytes_max else document


def _text_fields(outcome: Retryable | NonRetryable, bytes_max: int) -> dict[str, str]:
    """As much of the text as fits, since an oversized response would lose the results of the whole batch."""
    fields = {name: text for name in ("message", "traceback") if (text := getattr(outcome, name))}
    while fields and len(orjson.dumps(fields)) > bytes_max:
        name, text = fields.popitem()
        if name == "traceback" and len(text) > 1 and (shorter := bounded_traceback(text, len(text) // 2)):
            fields[name] = shorter
    return fields


def decode_response(body: bytes, request: DeliveryRequest, *, body_bytes_max: int) -> list[Outcome]:
    """Read the answer to `request`: one outcome for each delivery, in order.

    A result whose error code does not match its kind of outcome is invalid for that delivery only; the other
    results still count.

    Raises:
        ContractError: the body is not a valid response to this request.
    """
    if len(body) <= body_bytes_max and (acknowledged := _read_acknowledged(body, request)) is not None:
        return acknowledged
    value = parse(body, limits=_limits(body_bytes_max))
    try:
        response = WireResponse.model_validate_json(body, by_alias=True, by_name=False)
    except ValidationError as error:
        raise refusal(error, value) from None
    if len(response.results) != len(request.deliveries):
        message = f"The response has {len(response.results)} results for {len(request.deliveries)} deliveries"
        raise ContractError(message, pointer="/results", rule="count")
    outcomes: list[Outcome] = []
    for position, (result, delivery) in enumerate(zip(response.results, request.deliveries, strict=True)):
        if result.event_id != str(delivery.event_id):
            message = "The result's event ID must match the delivery at the same position"
            raise ContractError(message, pointer=f"/results/{position}/eventId", rule="event_id")
        outcomes.append(_outcome(result))
    return outcomes


def _read_acknowledged(body: bytes, request: DeliveryRequest) -> list[Outcome] | None:
    """The outcomes, if `body` is byte for byte what `encode_response` writes when every delivery is acknowledged."""
    outcomes: list[Outcome] = []
    try:
        for result in orjson.loads(body)["results"][:DELIVERIES_MAX]:
            receipt, ack = result["receipt"], result["ack"]
            if len(receipt) + len(ack) > RECEIPT_CHARACTERS_MAX or "\0" in receipt or "\0" in ack:
                return None
            outcomes.append(Acknowledged(receipt.encode(), ack.encode()))
        return outcomes if encode_response(request, outcomes) == body else None
    except _PARSE_ERRORS:
        return None


def _outcome(result: WireAcknowledged | WireRetryable | WireNonRetryable) -> Outcome:
    if isinstance(result, WireAcknowledged):
        return Acknowledged(result.receipt.encode(), result.ack.encode())
    reference, failure = _reference(result.reference), Failure.parse(result.failure) or INFERRED
    if failure.blame is Blame.DISPATCHER or failure.wants is Want.TURN:
        failure = INFERRED  # only the dispatcher can know that
    match result:
        case WireRetryable() if result.code in RETRYABLE_CODES:
            wait = _wait(result.retry_after_seconds)
            if result.code == ErrorCode.DEFERRED and failure is INFERRED:
                reference = None if reference == NOT_STARTED else reference or NO_RESULTS
            outcome = Retryable(ErrorCode(result.code), reference, wait, failure=failure)
        case WireNonRetryable() if result.code in NON_RETRYABLE_CODES:
            outcome = NonRetryable(ErrorCode(result.code), reference, failure=failure)
        case _:
            outcome = Retryable(ErrorCode.ACK_INVALID, reference, failure=INVALID_ANSWER)
    return replace(outcome, message=result.message, traceback=result.traceback)


def _reference(text: str | None) -> str | None:
    """The peer's error reference if it is well-formed; it is stored and logged."""
    return text if text is not None and _REFERENCE.fullmatch(text) else None


def _wait(seconds: float | None) -> float | None:
    """The peer's requested retry delay if it is valid; the retry policy clamps it (F26)."""
    return seconds if seconds is not None and 0 <= seconds <= RETRY_AFTER_SECONDS_MAX else None


def _limits(body_bytes_max: int) -> DocumentLimits:
    return DocumentLimits(
        bytes_max=body_bytes_max, depth_max=6, items_max=20 * DELIVERIES_MAX, string_max=ENVELOPE_CHARACTERS_MAX
    )
