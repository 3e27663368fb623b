"""The clients' methods for price books."""

import logging
from collections.abc import Mapping
from datetime import date, datetime
from typing import Final

from pydantic import TypeAdapter

from oceanway.client.base import AsyncClientBase, ClientBase, async_operation, operation, pages
from oceanway.client.operations import Amount, Operation, Steps, json_body
from oceanway.usage.reading import rules_needed
from oceanway.wire import PriceBook

_PRICE_BOOKS: Final = TypeAdapter(list[PriceBook])


def publish_prices(
    name: str,
    prices: Mapping[str, Amount],
    *,
    per: int = 1,
    version: str = "1",
    currency: str = "USD",
    effective_at: date | None = None,
    rules: int | None = None,
    context_tokens: int | None = None,
) -> Operation[PriceBook]:
    """Publish a version of a price book, with prices for `per` units.

    It prices usage from `effective_at`, which is a time or a day in UTC. By default it replaces the current prices.
    To change a price of an undated book that has billed past usage, `effective_at` is required.

    Args:
        rules: how usage objects are read. 1 reads their top-level and cache counts, 2 all counts and the tier, and
            3 also the usage elsewhere in a response. By default the book keeps its rules.
        context_tokens: the longest prompt. A larger usage record is a sum, and gets no long-context price.
    """
    content = json_body(
        name=name,
        prices=prices,
        per=per,
        version=version,
        currency=currency,
        rules=rules,
        context_tokens=context_tokens,
        **_time("effective_at", effective_at),
    )
    return Operation("price-books", _with_inherited_rules if rules is None else PriceBook.model_validate_json, content)


def price_books(name: str | None = None) -> Steps[list[PriceBook]]:
    """List every version of every price book, or of one, in order of publication."""
    return pages("price-books", _PRICE_BOOKS, name=name)


def price_book(name: str, *, version: str | None = None, at: date | None = None) -> Operation[PriceBook]:
    """Read a version of a price book, by default the one in effect at `at`, or now."""
    query = {"name": name} | ({} if version is None else {"version": version}) | _time("at", at)
    return Operation("price-books/find", PriceBook.model_validate_json, query=query)


def _with_inherited_rules(content: bytes) -> PriceBook:
    """Refusing such a version would stop a program that reports these units separately, and is billed right."""
    book = PriceBook.model_validate_json(content)
    if missed := sorted(unit for unit, rules in rules_needed(book.prices).items() if rules > book.rules):
        logging.getLogger(__name__).warning(
            "Price book %s has reading rules %d, which can miss %s in a provider's response. Publish a version with "
            "rules=3 to bill that, or pass rules=%d if you report it separately.",
            book.name,
            book.rules,
            ", ".join(missed),
            book.rules,
        )
    return book


def _time(field: str, value: date | None) -> dict[str, str]:
    if value is None:
        return {}
    return {field: value.isoformat() if isinstance(value, datetime) else f"{value.isoformat()}T00:00:00Z"}


class PriceMethods(ClientBase):
    """The methods of `Client` for price books."""

    publish_prices = operation(publish_prices)
    price_books = operation(price_books)
    price_book = operation(price_book)


class AsyncPriceMethods(AsyncClientBase):
    """The methods of `AsyncClient` for price books."""

    publish_prices = async_operation(publish_prices)
    price_books = async_operation(price_books)
    price_book = async_operation(price_book)
