"""The wire format of a read between services: a batch of items, and one result per item in the same order.

A call's token is bound to its operation, its item count and the items' exact text, so it is valid for no other call
(REF-11). Arguments and results are sent as strings that contain their canonical text, so that no intermediary can
reformat them.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from hashlib import sha256
from typing import Annotated, Final, Literal

from pydantic import Field, ValidationError

from oceanway.contracts.base import Contract
from oceanway.contracts.reads import ReadOperation
from seapost.errors import ContractError
from seapost.internal import TOKEN_LENGTH_MAX, Bindings, DocumentLimits, parse, refusal, write_plain
from seapost.transport import TokenSigner

PROTOCOL: Final = "oceanway.read.v1"
PATH: Final = "/oceanway/v1/reads"
MEDIA_TYPE: Final = "application/json"
SCOPE: Final = "oceanway.read"

ITEMS_MAX: Final = 500
ARGUMENTS_CHARACTERS_MAX: Final = 65_536
ANSWER_CHARACTERS_MAX: Final = 1_048_576
REQUEST_BYTES_MAX: Final = 8_388_608
RESPONSE_BYTES_MAX: Final = 67_108_864


class ReadRequest(Contract):
    """The body of a call."""

    protocol: Literal["oceanway.read.v1"]
    purpose: Annotated[str, Field(min_length=1, max_length=200)]
    token: Annotated[str, Field(min_length=1, max_length=TOKEN_LENGTH_MAX)]
    items: Annotated[
        tuple[Annotated[str, Field(max_length=ARGUMENTS_CHARACTERS_MAX)], ...],
        Field(min_length=1, max_length=ITEMS_MAX),
    ]


class ReadResponse(Contract):
    """The body of a 200 response: one answer for each item, in order."""

    protocol: Literal["oceanway.read.v1"]
    answers: Annotated[tuple[Annotated[str, Field(max_length=ANSWER_CHARACTERS_MAX)], ...], Field(max_length=ITEMS_MAX)]


@dataclass(frozen=True, slots=True)
class Caller:
    """The caller's identity, from its verified token."""

    workload: str


def call_bindings(operation: str, items: Sequence[str]) -> Bindings:
    """The values that a call's token is bound to: the operation, the item count and the digest of the items.

    Canonical text contains no line breaks, so the count and the digest identify the items unambiguously.
    """
    digest = sha256("\n".join(items).encode())
    return {"operation": operation, "itemCount": len(items), "itemsSha256": digest.hexdigest()}


def encode_request[A: Contract, R: Contract](
    operation: ReadOperation[A, R], arguments: Sequence[A], signer: TokenSigner
) -> bytes:
    """The request body for these arguments, with a token that is bound to this call."""
    items = [one.canonical().decode() for one in arguments]
    token = signer.mint(
        audience=operation.audience,
        scope=SCOPE,
        purpose=operation.purpose,
        bindings=call_bindings(operation.name, items),
    )
    return write_plain({"protocol": PROTOCOL, "purpose": operation.purpose, "token": token, "items": items})


def decode_request(body: bytes) -> ReadRequest:
    """Decode a request body, or raise `ContractError` with the location of the first problem."""
    value = parse(body, limits=_limits(REQUEST_BYTES_MAX, ARGUMENTS_CHARACTERS_MAX))
    try:
        return ReadRequest.model_validate_json(body, by_alias=True, by_name=False)
    except ValidationError as error:
        raise refusal(error, value) from None


def encode_response(answers: Sequence[bytes]) -> bytes:
    """The response body, from each result's canonical text."""
    return write_plain({"protocol": PROTOCOL, "answers": [answer.decode() for answer in answers]})


def decode_response[A: Contract, R: Contract](operation: ReadOperation[A, R], body: bytes, count: int) -> list[R]:
    """Decode the results of `count` items.

    Raises:
        ContractError: the body does not match this call, or a result violates the operation's contract.
    """
    value = parse(body, limits=_limits(RESPONSE_BYTES_MAX, ANSWER_CHARACTERS_MAX))
    try:
        response = ReadResponse.model_validate_json(body, by_alias=True, by_name=False)
    except ValidationError as error:
        raise refusal(error, value) from None
    if len(response.answers) != count:
        message = f"The response has {len(response.answers)} answers for {count} items"
        raise ContractError(message, pointer="/answers", rule="count")
    return [operation.answer.decode(answer) for answer in response.answers]


def _limits(bytes_max: int, string_max: int) -> DocumentLimits:
    return DocumentLimits(bytes_max=bytes_max, depth_max=4, items_max=4 * ITEMS_MAX, string_max=string_max)
