"""Price books."""

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Annotated, Final

from pydantic import Field

from oceanway.wire.fields import (
    Currency,
    Id,
    Instant,
    Name,
    Number,
    Price,
    RequestBody,
    ResponseBody,
    TagValue,
    Unit,
)

UNITS_MAX: Final = 64

Rules = Annotated[int, Field(ge=1, le=3, strict=True)]


class NewPriceBook(RequestBody):
    """An immutable version of a price book."""

    name: Name
    version: Id = "1"
    currency: Currency = "USD"
    per: int = Field(default=1, ge=1, le=10**12, strict=True, description="Number of units that each price is for.")
    prices: dict[Unit, Price] = Field(min_length=1, max_length=UNITS_MAX)
    effective_at: Instant | None = Field(
        default=None,
        description="When the prices start to apply. Default: always, or from now if the book has a dated version. "
        "Required to change a price of an undated book that has billed past usage.",
    )
    rules: Rules | None = Field(
        default=None, description="How usage objects are read. Default: as by the book's last version."
    )
    context_tokens: int | None = Field(
        default=None, ge=1, le=10**12, strict=True, description="The longest prompt. A larger record is a sum."
    )


class Candidates(RequestBody):
    """The names that a deployment's price book can have, in order of preference."""

    names: list[TagValue] = Field(min_length=1, max_length=8)
    former_names: list[TagValue] = Field(
        default=[], max_length=4, description="The `names` of an earlier plug-in. A choice among them stays."
    )


class PriceBook(ResponseBody):
    """A version of a price book, with the price of a single unit."""

    name: str
    version: str
    currency: str
    prices: dict[str, Number]
    effective_at: datetime | None = None
    rules: int = 2
    is_rules_assumed: bool = Field(default=False, description="Whether the rules were assumed, not chosen.")
    context_tokens: int | None = None
    is_imported: bool = Field(default=False, description="Whether it comes from a price file.")
    markup: Number | None = Field(default=None, description="The percentage that the import added, if it is known.")


def in_effect(versions: Sequence[PriceBook], at: datetime) -> PriceBook | None:
    """The version that prices usage at a time, of a book's versions in order of publication.

    The SQL function `api.price_book_find` makes the same choice.
    """
    started = [book for book in reversed(versions) if book.effective_at is None or book.effective_at <= at]
    return max(started, key=lambda book: book.effective_at or datetime.min.replace(tzinfo=UTC), default=None)
