"""The field types, limits and base classes that all bodies share."""

import re
from collections.abc import Callable
from datetime import UTC, datetime
from decimal import Decimal
from functools import partial
from typing import Annotated, Any, Final, Literal

from pydantic import AfterValidator, AwareDatetime, BaseModel, BeforeValidator, ConfigDict, Field, PlainSerializer

from oceanway.contracts import money
from oceanway.contracts.errors import InvalidValue

BATCH_MAX: Final = 1_000
PAGE_MAX: Final = 1_000
TAGS_MAX: Final = 16
TAG_BYTES_MAX: Final = 1_024
"""Of all names and values of a call, which must fit an index entry."""
YEARS: Final = range(1970, 3000)


def _parsed(parse: Callable[[object, str], object]) -> BeforeValidator:
    def validate(value: object) -> object:
        try:
            return parse(value, "value")
        except InvalidValue as error:
            raise ValueError(error.reason) from None

    return BeforeValidator(validate)


def _name(value: str, forbidden: str) -> str:
    if forbidden in value:
        raise ValueError(f"must not contain {forbidden}")
    if not value.strip("."):
        raise ValueError("must not consist of dots")
    return value


def _instant(value: datetime) -> datetime:
    if value.year not in YEARS:
        raise ValueError(f"must be in the years {YEARS[0]} to {YEARS[-1]}")
    return value.astimezone(UTC)


def _tag_value(value: str) -> str:
    if re.search(r"[\x00-\x1f\x7f-\x9f]", value):
        raise ValueError("must not contain control characters")
    return value


def _tags(tags: dict[str, str] | None) -> dict[str, str] | None:
    if tags and sum(len(f"{name}{value}".encode()) for name, value in tags.items()) > TAG_BYTES_MAX:
        raise ValueError(f"names and values together must have at most {TAG_BYTES_MAX} bytes")
    return tags or None


_Text = Annotated[str, Field(min_length=1, max_length=128), _parsed(money.parse_identifier)]
# Tenant isolation requires each kind of name to exclude one of these characters; see `oceanway.api.store.Names`.
Id = Annotated[_Text, AfterValidator(partial(_name, forbidden="/"))]
Name = Annotated[_Text, AfterValidator(partial(_name, forbidden="|"))]
Unit = Annotated[str, Field(pattern=r"^[a-z][a-z0-9_]{0,62}$")]
Currency = Annotated[str, _parsed(money.parse_currency), Field(examples=["USD"])]
Instant = Annotated[AwareDatetime, AfterValidator(_instant)]
Number = Annotated[Decimal, PlainSerializer(money.text, return_type=str, when_used="json")]
Amount = Annotated[Number, _parsed(money.parse_amount)]
PositiveAmount = Annotated[Number, _parsed(partial(money.parse_amount, positive=True))]
Price = Annotated[Number, _parsed(money.parse_price)]
Quantity = Annotated[Number, _parsed(money.parse_quantity)]
Usage = Annotated[
    dict[str, Any],
    Field(
        min_length=1,
        max_length=64,
        description="Quantities by unit, or the `usage` object of a model provider's response.",
        examples=[{"input_tokens": 1200, "output_tokens": 80}],
    ),
]
TagName = Annotated[str, Field(pattern=r"^[A-Za-z][A-Za-z0-9_.-]{0,62}$")]
TagValue = Annotated[str, Field(min_length=1, max_length=256), AfterValidator(_tag_value)]
Tags = Annotated[
    Annotated[dict[TagName, TagValue], Field(max_length=TAGS_MAX)] | None,
    AfterValidator(_tags),
    Field(description="Text by name, to list and total calls by.", examples=[{"project": "search", "user": "42"}]),
]
OwnRun = Annotated[
    bool, Field(description="Give each run its own events and ledger entries instead of sharing a spending window's.")
]
Outcome = Literal["succeeded", "failed"]


class RequestBody(BaseModel):
    """A request body. Unknown fields are refused."""

    model_config = ConfigDict(frozen=True, extra="forbid")


class ResponseBody(BaseModel):
    """A response body. Fields of later releases are ignored."""

    model_config = ConfigDict(frozen=True)


class Problem(ResponseBody):
    """Problem details (RFC 9457)."""

    type: str
    title: str
    status: int
    detail: str | None = None
