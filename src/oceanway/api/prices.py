"""Price books."""

from __future__ import annotations

from decimal import Decimal, Inexact
from functools import cache, partial

from psycopg.types.json import Jsonb

from oceanway.api.store import Session
from oceanway.billing import admission as billing
from oceanway.client.models import NewPriceBook, PriceBook, Priced
from oceanway.contracts import money
from oceanway.contracts.errors import InvalidValue, NotFound
from oceanway.contracts.usage import SYNONYMS


def publish_prices(session: Session, new: NewPriceBook) -> PriceBook:
    """Publish a version of a price book, or confirm an identical one."""
    name = session.stored(new.name)
    prices = {unit: _unit_price(unit, price, new.per) for unit, price in sorted(new.prices.items())}
    texts = Jsonb({unit: money.text(price) for unit, price in prices.items()})
    session.call("price_book_publish_v1", session.tenant, name, new.version, new.currency, texts)
    for unit, price in prices.items():
        billing.enter_price(session.connection, billing.PriceKey(name, new.version, unit, new.currency), price)
    return PriceBook(name=new.name, version=new.version, currency=new.currency, prices=prices)


def _unit_price(unit: str, price: Decimal, per: int) -> Decimal:
    field = f"prices.{unit}"
    if unit in SYNONYMS:
        raise InvalidValue(field, f"must be named {SYNONYMS[unit]}")
    try:
        with money.exact():
            return money.parse_price(price / per, field)
    except (Inexact, InvalidValue):
        raise InvalidValue(
            field, f"divided by per, must have at most {money.PRICE_PLACES_MAX} decimal places"
        ) from None


def read_price_book(session: Session, name: str, version: str | None) -> PriceBook:
    """A version of a price book, by default the last one published."""
    for row in session.call("price_book_read_v1", session.stored(name), version):
        return PriceBook(**session.shown(row, "name"))
    raise NotFound(f"price_book: {name} {'does not exist' if version is None else f'has no version {version}'}")


def list_price_books(session: Session, offset: int, limit: int) -> list[PriceBook]:
    """A page of price book versions, oldest first."""
    rows = session.call("price_book_list_v1", session.tenant, offset, limit)
    return [PriceBook(**session.shown(row, "name")) for row in rows]


class PriceBooks:
    """Finds the price books of one request, reading each account and book once."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._account = cache(partial(billing.read_account, session.connection))
        self._book = cache(partial(read_price_book, session))

    def find(self, priced: Priced) -> PriceBook:
        """The price book, after checking that the account exists and has its currency."""
        account = self._account(self._session.stored(priced.account))
        if account is None:
            raise NotFound(f"account: {priced.account} does not exist")
        book = self._book(priced.price_book, priced.price_book_version)
        if book.currency != account.currency:
            raise InvalidValue("price_book", f"is in {book.currency}, but the account is in {account.currency}")
        return book
