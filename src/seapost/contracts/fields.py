"""Field types for contracts, with the same validation rules in Python, JSON Schema and TypeScript."""

import re
from typing import Annotated, Final, Literal

from pydantic import AfterValidator, BeforeValidator, Field, PlainSerializer, WithJsonSchema
from pydantic_core import PydanticCustomError

from seapost.contracts import identifiers
from seapost.contracts.examination import INTEGER_MAX
from seapost.model.errors import ContractError

_DIGITS: Final = re.compile(r"^(0|-?[1-9][0-9]{0,19})$")


def _from_digits(value: object) -> object:
    return int(value) if isinstance(value, str) and _DIGITS.fullmatch(value) else value


def _identifier(value: str) -> str:
    problem = identifiers.identifier_problem(value)
    if problem is not None:
        raise PydanticCustomError("identifier", "{problem}", {"problem": problem})
    return value


def _timestamp(value: str) -> str:
    try:
        identifiers.read_timestamp(value)
    except ContractError as error:
        raise PydanticCustomError("timestamp", "{problem}", {"problem": error.message}) from None
    return value


def _traceparent(value: str) -> str:
    if not identifiers.is_traceparent(value):
        raise PydanticCustomError("traceparent", "The traceparent must be in W3C Trace Context format")
    return value


Algorithm = Literal["jcs-sha256-v1"]
"""The only supported digest algorithm; any other is rejected (SET-14)."""

Digest = Annotated[str, Field(pattern=identifiers.DIGEST_PATTERN)]
"""SHA-256 as 64 lower-case hexadecimal characters."""

EventId = Annotated[str, Field(pattern=identifiers.EVENT_ID_PATTERN)]
"""A UUIDv7 in canonical lower-case form."""

EventType = Annotated[str, Field(pattern=identifiers.EVENT_TYPE_PATTERN, max_length=identifiers.EVENT_TYPE_LENGTH_MAX)]

Version = Annotated[str, Field(pattern=identifiers.VERSION_PATTERN, max_length=identifiers.VERSION_LENGTH_MAX)]
"""A version is a string, because the JSON numbers `2.0` and `2` are equal (AMB-14)."""

Name = Annotated[str, Field(pattern=identifiers.NAME_PATTERN, max_length=identifiers.NAME_LENGTH_MAX)]

AggregateKind = Annotated[
    str, Field(pattern=identifiers.NAME_PATTERN, max_length=identifiers.AGGREGATE_KIND_LENGTH_MAX)
]

TypeName = Annotated[str, Field(pattern=r"^[A-Z][A-Za-z0-9]*$", max_length=identifiers.NAME_LENGTH_MAX)]
"""The name of a contract, such as `ConsumerReceipt`."""

Label = Annotated[str, Field(min_length=1, max_length=identifiers.NAME_LENGTH_MAX), AfterValidator(_identifier)]
"""A version or release label that is compared only for equality, such as `bootstrap-1`."""

Identifier = Annotated[
    str, Field(min_length=1, max_length=identifiers.IDENTIFIER_LENGTH_MAX), AfterValidator(_identifier)
]
"""An identifier from application data; see `identifiers`."""

Timestamp = Annotated[str, Field(pattern=identifiers.TIMESTAMP_PATTERN), AfterValidator(_timestamp)]
"""RFC 3339 in UTC with six decimals and `Z`."""

Traceparent = Annotated[str, Field(pattern=identifiers.TRACEPARENT_PATTERN), AfterValidator(_traceparent)]

Id64 = Annotated[
    int,
    Field(strict=True, ge=-(2**63), le=2**64 - 1),
    BeforeValidator(_from_digits),
    PlainSerializer(int.__repr__, return_type=str, when_used="json"),
    WithJsonSchema({"type": "string", "pattern": _DIGITS.pattern}),
]
"""A signed or unsigned 64-bit integer, written as a decimal string because JSON numbers are exact only below 2^53."""

Count = Annotated[int, Field(ge=0, le=INTEGER_MAX)]
Revision = Annotated[int, Field(ge=1, le=INTEGER_MAX)]
