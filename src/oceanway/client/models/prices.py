"""Price books."""

from __future__ import annotations

from typing import Final

from pydantic import Field

from oceanway.client.models.fields import (
    Currency,
    Id,
    Name,
    Number,
    Price,
    RequestBody,
    ResponseBody,
    Unit,
)

UNITS_MAX: Final = 16


class NewPriceBook(RequestBody):
    """An immutable version of a price book."""

    name: Name
    version: Id = "1"
    currency: Currency = "USD"
    per: int = Field(default=1, ge=1, le=10**12, strict=True, description="Number of units that each price is for.")
    prices: dict[Unit, Price] = Field(min_length=1, max_length=UNITS_MAX)


class PriceBook(ResponseBody):
    """A version of a price book, with the price of a single unit."""

    name: str
    version: str
    currency: str
    prices: dict[str, Number]
