"""Accounts, top-ups, price books and cases."""

from __future__ import annotations

from decimal import Decimal, Inexact

from psycopg.types.json import Jsonb

from oceanway.api.store import Session
from oceanway.billing import admission as billing
from oceanway.client.models import Account, Case, NewAccount, NewPriceBook, PriceBook, TopUp
from oceanway.contracts import money
from oceanway.contracts.errors import InvalidValue, NotFound
from oceanway.contracts.usage import SYNONYMS


def create_account(session: Session, new: NewAccount) -> Account:
    """Create an account unless it exists."""
    billing.open_account(session.connection, session.stored(new.id), new.currency)
    return read_account(session, new.id)


def read_account(session: Session, account: str) -> Account:
    """An account's balances."""
    for row in session.call("account_read_v1", session.stored(account)):
        return Account(id=account, **row)
    raise NotFound(f"account: {account} does not exist")


def top_up(session: Session, account: str, payment: TopUp) -> Account:
    """Credit a payment once."""
    billing.deposit(session.connection, session.stored(payment.reference), session.stored(account), payment.amount)
    return read_account(session, account)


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


def list_cases(session: Session, offset: int, limit: int) -> list[Case]:
    """A page of open cases, oldest run first."""
    rows = session.call("account_cases_v1", session.stored(""), offset, limit)
    return [Case(**session.shown(row, "account", "run")) for row in rows]
