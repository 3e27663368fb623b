"""The clients' methods for price books."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from pydantic import TypeAdapter

from oceanway.client.base import AsyncClientBase, ClientBase
from oceanway.client.models import (
    PAGE_MAX,
    PriceBook,
)
from oceanway.client.operations import Amount, Operation, json_body

_PRICE_BOOKS: Final = TypeAdapter(list[PriceBook])


def _publish_prices(
    name: str, prices: Mapping[str, Amount], per: int, version: str, currency: str
) -> Operation[PriceBook]:
    """POST /price-books."""
    content = json_body(name=name, prices=prices, per=per, version=version, currency=currency)
    return Operation("price-books", PriceBook.model_validate_json, content)


def _price_books(offset: int) -> Operation[list[PriceBook]]:
    """GET /price-books, one page."""
    return Operation("price-books", _PRICE_BOOKS.validate_json, query={"offset": offset, "limit": PAGE_MAX})


class PriceMethods(ClientBase):
    """The methods of `Client` for price books."""

    def publish_prices(
        self, name: str, prices: Mapping[str, Amount], *, per: int = 1, version: str = "1", currency: str = "USD"
    ) -> PriceBook:
        """Publish a version of a price book, with prices for `per` units. New runs use the last version published."""
        return self._api.send(_publish_prices(name, prices, per, version, currency))

    def price_books(self) -> list[PriceBook]:
        """List every version of every price book, oldest first."""
        return self._pages(_price_books)


class AsyncPriceMethods(AsyncClientBase):
    """The methods of `AsyncClient` for price books."""

    async def publish_prices(
        self, name: str, prices: Mapping[str, Amount], *, per: int = 1, version: str = "1", currency: str = "USD"
    ) -> PriceBook:
        """Publish a version of a price book, with prices for `per` units. New runs use the last version published."""
        return await self._api.send(_publish_prices(name, prices, per, version, currency))

    async def price_books(self) -> list[PriceBook]:
        """List every version of every price book, oldest first."""
        return await self._pages(_price_books)
