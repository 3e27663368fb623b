"""The clients' methods for price books."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import date, datetime
from functools import partial
from typing import Final

from pydantic import TypeAdapter

from oceanway.client.base import AsyncClientBase, ClientBase
from oceanway.client.models import (
    PAGE_MAX,
    PriceBook,
)
from oceanway.client.operations import Amount, Operation, json_body

_PRICE_BOOKS: Final = TypeAdapter(list[PriceBook])


def _publish_prices(effective_at: date | None, **body: object) -> Operation[PriceBook]:
    """POST /price-books. A server of release 0.2.0 rejects `effective_at`, so it is sent only when set."""
    return Operation(
        "price-books", PriceBook.model_validate_json, json_body(**body, **_time("effective_at", effective_at))
    )


def _price_books(name: str | None, offset: int) -> Operation[list[PriceBook]]:
    """GET /price-books, one page."""
    query = {"offset": offset, "limit": PAGE_MAX} | ({} if name is None else {"name": name})
    return Operation("price-books", _PRICE_BOOKS.validate_json, query=query)


def _price_book(name: str, version: str | None, at: date | None) -> Operation[PriceBook]:
    """GET /price-books/find."""
    query = {"name": name} | ({} if version is None else {"version": version}) | _time("at", at)
    return Operation("price-books/find", PriceBook.model_validate_json, query=query)


def _time(field: str, value: date | None) -> dict[str, str]:
    if value is None:
        return {}
    return {field: value.isoformat() if isinstance(value, datetime) else f"{value.isoformat()}T00:00:00Z"}


class PriceMethods(ClientBase):
    """The methods of `Client` for price books."""

    def publish_prices(
        self,
        name: str,
        prices: Mapping[str, Amount],
        *,
        per: int = 1,
        version: str = "1",
        currency: str = "USD",
        effective_at: date | None = None,
    ) -> PriceBook:
        """Publish a version of a price book, with prices for `per` units.

        It prices usage from `effective_at`, which is a time or a day in UTC. By default it replaces the current prices.
        """
        return self._api.send(
            _publish_prices(effective_at, name=name, prices=prices, per=per, version=version, currency=currency)
        )

    def price_books(self, name: str | None = None) -> list[PriceBook]:
        """List every version of every price book, or of one, in order of publication."""
        return self._pages(partial(_price_books, name))

    def price_book(self, name: str, *, version: str | None = None, at: date | None = None) -> PriceBook:
        """Read a version of a price book, by default the one in effect at `at`, or now."""
        return self._api.send(_price_book(name, version, at))


class AsyncPriceMethods(AsyncClientBase):
    """The methods of `AsyncClient` for price books."""

    async def publish_prices(
        self,
        name: str,
        prices: Mapping[str, Amount],
        *,
        per: int = 1,
        version: str = "1",
        currency: str = "USD",
        effective_at: date | None = None,
    ) -> PriceBook:
        """Publish a version of a price book, with prices for `per` units.

        It prices usage from `effective_at`, which is a time or a day in UTC. By default it replaces the current prices.
        """
        return await self._api.send(
            _publish_prices(effective_at, name=name, prices=prices, per=per, version=version, currency=currency)
        )

    async def price_books(self, name: str | None = None) -> list[PriceBook]:
        """List every version of every price book, or of one, in order of publication."""
        return await self._pages(partial(_price_books, name))

    async def price_book(self, name: str, *, version: str | None = None, at: date | None = None) -> PriceBook:
        """Read a version of a price book, by default the one in effect at `at`, or now."""
        return await self._api.send(_price_book(name, version, at))
