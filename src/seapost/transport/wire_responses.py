"""Writes and reads the responses of the wire format that `wire` describes."""

import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Final
from uuid import UUID

import orjson
from pydantic import ValidationError

from seapost.contracts.canonical import parse, write_plain
from seapost.contracts.contract import refusal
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
from seapost.transport.protocol import DeliveryRequest
from seapost.transport.wire import (
    DELIVERIES_MAX,
    PARSE_ERRORS,
    PROTOCOL,
    RECEIPT_CHARACTERS_MAX,
    WireAcknowledged,
    WireNonRetryable,
    WireResponse,
    WireRetryable,
    body_limits,
    writable_id,
)

RETRY_AFTER_SECONDS_MAX: Final = 10**9
_REFERENCE: Final = re.compile(r"[A-Za-z0-9_-]{1,64}", re.ASCII)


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
                "eventId": writable_id(event_id),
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
    value = parse(body, limits=body_limits(body_bytes_max))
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
    except PARSE_ERRORS:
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
