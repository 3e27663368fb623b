"""Price books."""

from __future__ import annotations

from datetime import UTC, datetime
from decimal import Decimal, Inexact
from functools import cache, partial

from psycopg.types.json import Jsonb

from oceanway.api.store import Row, Session
from oceanway.contracts import money
from oceanway.contracts.errors import InvalidValue, NotFound
from oceanway.pipeline.billing import admission as billing
from oceanway.usage import tiers
from oceanway.usage.reading import ALL_COUNTS, SYNONYMS, TOP_LEVEL, rules_needed
from oceanway.wire import NewPriceBook, PriceBook, Priced, UsageRecord
from oceanway.wire.prices import in_effect


def publish_prices(session: Session, new: NewPriceBook, *, is_imported: bool = False) -> PriceBook:
    """Publish a version of a price book, or confirm an identical one."""
    name = session.stored(new.name)
    rules_min = ALL_COUNTS if tiers.tiered_units(new.prices) or new.context_tokens else TOP_LEVEL
    if new.rules is not None and new.rules < rules_min:
        raise InvalidValue("rules", f"must be at least {rules_min} for tiered prices or context_tokens")
    tiers.check_names(new.prices)
    prices = {unit: _unit_price(unit, price, new.per) for unit, price in sorted(new.prices.items())}
    texts = Jsonb({unit: money.text(price) for unit, price in prices.items()})
    terms = new.currency, texts, new.effective_at, new.rules, rules_min, new.context_tokens, Jsonb(rules_needed(prices))
    (row,) = session.call("price_book_publish_v3", session.tenant, name, new.version, *terms)
    for unit, price in prices.items():
        billing.enter_price(session.connection, billing.PriceKey(name, new.version, unit, new.currency), price)
    if is_imported:
        session.call("price_book_mark_v1", name, new.version)
    return _shown(session, row)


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


def read_price_book(session: Session, name: str, version: str | None, at: datetime | None = None) -> PriceBook:
    """A version of a price book, by default the one in effect at `at`, or now."""
    return _choose(name, list_price_books(session, 0, None, name), version, at)


def _choose(name: str, versions: list[PriceBook], version: str | None, at: datetime | None) -> PriceBook:
    if version is not None:
        for book in versions:
            if book.version == version:
                return book
        raise NotFound(f"price_book: {name} has no version {version}")
    if not versions:
        raise NotFound(f"price_book: {name} does not exist")
    if book := in_effect(versions, at or datetime.now(UTC)):
        return book
    start = min(book.effective_at for book in versions if book.effective_at).isoformat()
    raise NotFound(f"price_book: {name} has no prices before {start}; publish earlier ones, or name a version")


def list_price_books(
    session: Session, offset: int, limit: int | None, name: str | None = None, *, only_own: bool = False
) -> list[PriceBook]:
    """A page of the versions of all price books or of one, in order of publication."""
    function = "price_book_list_own_v1" if only_own else "price_book_list_v3"
    rows = session.call(function, session.tenant, name and session.stored(name), offset, limit)
    return [_shown(session, row) for row in rows]


def choose(session: Session, names: list[str], former: list[str]) -> list[str]:
    """Those of the names that have a price book, the one in use first."""
    stored = ([session.stored(name) for name in some if "|" not in name] for some in (names, former))
    rows = session.call("price_book_choose_v2", *stored)
    return [name.removeprefix(session.stored("")) for name in rows[0]["value"] or ()]


def _shown(session: Session, row: Row) -> PriceBook:
    effective_at = row["effective_at"] and row["effective_at"].astimezone(UTC)
    return PriceBook(**session.shown(row, "name") | {"effective_at": effective_at})


class PriceBooks:
    """Finds the price books of one request, reading each account and book once."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._account = cache(partial(billing.read_account, session.connection))
        self._versions = cache(partial(list_price_books, session, 0, None))

    def versions(self, name: str) -> list[PriceBook]:
        """Every version of a price book, in order of publication."""
        return self._versions(name)

    def find(self, priced: Priced) -> PriceBook:
        """The version that prices the usage, after checking that the account exists and has its currency."""
        account = self._account(self._session.stored(priced.account))
        if account is None:
            raise NotFound(f"account: {priced.account} does not exist")
        at = priced.occurred_at if isinstance(priced, UsageRecord) else None
        book = _choose(priced.price_book, self.versions(priced.price_book), priced.price_book_version, at)
        if book.currency != account.currency:
            raise InvalidValue("price_book", f"is in {book.currency}, but the account is in {account.currency}")
        return book
