"""One call of an owner read on the wire: many items out, as many answers back in the same order.

The token of a call is bound to its operation, to the number of its items and to their exact text, so that it fits no
other call (REF-11). Arguments and answers travel as strings that hold their canonical text; nobody on the way can spell
them differently.
"""

from __future__ import annotations

from dataclasses import dataclass
from hashlib import sha256
from typing import TYPE_CHECKING, Annotated, Final, Literal, TypeVar

from pydantic import Field, ValidationError

from oceanway.contracts.base import Contract
from oceanway.contracts.reads import ReadOperation
from seapost.contracts import Limits, parse, refusal, write_plain
from seapost.errors import ContractError
from seapost.transport import TOKEN_LENGTH_MAX, Bindings, TokenSigner

if TYPE_CHECKING:
    from collections.abc import Sequence

PROTOCOL: Final = "oceanway.read.v1"
PATH: Final = "/oceanway/v1/reads"
MEDIA_TYPE: Final = "application/json"
SCOPE: Final = "oceanway.read"

ITEMS_MAX: Final = 500
ARGUMENTS_CHARACTERS_MAX: Final = 65_536
ANSWER_CHARACTERS_MAX: Final = 1_048_576
REQUEST_BYTES_MAX: Final = 8_388_608
RESPONSE_BYTES_MAX: Final = 67_108_864

A = TypeVar("A", bound=Contract)
R = TypeVar("R", bound=Contract)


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
    """Who asks, as an authentic token says."""

    workload: str


def call_bindings(operation: str, items: Sequence[str]) -> Bindings:
    """What the token of a call is bound to: the operation, and how many items with which text.

    No canonical text holds a line break, so that as many items with the same digest are the same items.
    """
    digest = sha256("\n".join(items).encode())
    return {"operation": operation, "itemCount": len(items), "itemsSha256": digest.hexdigest()}


def encode_request(operation: ReadOperation[A, R], arguments: Sequence[A], signer: TokenSigner) -> bytes:
    """The body that asks an owner for these arguments, with the token of exactly this call."""
    items = [one.canonical().decode() for one in arguments]
    token = signer.mint(
        audience=operation.audience,
        scope=SCOPE,
        purpose=operation.purpose,
        bindings=call_bindings(operation.name, items),
    )
    return write_plain({"protocol": PROTOCOL, "purpose": operation.purpose, "token": token, "items": items})


def decode_request(body: bytes) -> ReadRequest:
    """Read the body of a call; raise `ContractError` with the place of the first problem."""
    value = parse(body, limits=_limits(REQUEST_BYTES_MAX, ARGUMENTS_CHARACTERS_MAX))
    try:
        return ReadRequest.model_validate_json(body, by_alias=True, by_name=False)
    except ValidationError as error:
        raise refusal(error, value) from None


def encode_response(answers: Sequence[bytes]) -> bytes:
    """The body of the answer, from each answer's canonical text."""
    return write_plain({"protocol": PROTOCOL, "answers": [answer.decode() for answer in answers]})


def decode_response(operation: ReadOperation[A, R], body: bytes, count: int) -> list[R]:
    """Read the answers to `count` items.

    Raises:
        ContractError: the body is no answer to this call, or an answer breaks the operation's contract.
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


def _limits(bytes_max: int, string_max: int) -> Limits:
    return Limits(bytes_max=bytes_max, depth_max=4, items_max=4 * ITEMS_MAX, string_max=string_max)
