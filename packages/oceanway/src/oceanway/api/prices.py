"""Price books."""

from collections.abc import Iterator
from datetime import UTC, datetime
from decimal import Decimal, Inexact
from functools import cache, partial
from typing import Final

from psycopg.types.json import Jsonb

from oceanway.api.store import Row, Session
from oceanway.contracts import money
from oceanway.contracts.errors import InvalidValue, NotFound
from oceanway.pipeline.billing import admission as billing
from oceanway.usage import tiers
from oceanway.usage.reading import ALL_COUNTS, SYNONYMS, TOP_LEVEL, rules_needed
from oceanway.wire import NewPriceBook, PriceBook, Priced, UsageRecord
from oceanway.wire.prices import in_effect

_OVER: Final = "-over-"
"""Joins the names of the seller's version and of an imported one, in the name of a copy that overrides the latter."""


def publish_prices(
    session: Session, new: NewPriceBook, *, is_imported: bool = False, markup: Decimal | None = None
) -> PriceBook:
    """Publish a version of a price book, or confirm an identical one."""
    book = _publish(session, new)
    if is_imported:
        session.call("price_book_mark_v2", session.stored(new.name), new.version, markup)
        return book.model_copy(update={"is_imported": True, "markup": markup})
    for later, prices in _carried(book, list_price_books(session, 0, None, new.name)):
        version = new.version[:60] + _OVER + later.version.rpartition(_OVER)[2][:60]
        copy = {"version": version, "effective_at": later.effective_at, "prices": prices, "per": 1}
        _publish(session, new.model_copy(update=copy))
    return book


def _carried(own: PriceBook, versions: list[PriceBook]) -> Iterator[tuple[PriceBook, dict[str, Decimal]]]:
    """Each announced version that would end the seller's own, and its prices with the seller's changes.

    An announced version is a future one of an earlier import, or a copy over that.
    """
    now = datetime.now(UTC)
    since = max(now, own.effective_at or now)
    if in_effect(versions, since) != own:  # it is for a period that has ended
        return
    earlier = versions[: versions.index(own)]
    sellers = [book for book in versions if not book.is_imported and _OVER not in book.version]
    before = replaced.prices if (replaced := in_effect(earlier, since)) else {}
    changed = {unit for unit in before | own.prices if before.get(unit) != own.prices.get(unit)}
    for book in earlier:
        start = book.effective_at
        if start is None or start <= since or book in sellers:
            continue
        if in_effect(versions, start) is book and in_effect(sellers, start) == own:
            announced = {unit: price for unit, price in book.prices.items() if unit not in changed}
            yield book, announced | {unit: price for unit, price in own.prices.items() if unit in changed}


def _publish(session: Session, new: NewPriceBook) -> PriceBook:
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
    return _shown(session, row)


def _unit_price(unit: str, price: Decimal, per: int) -> Decimal:
    field = f"prices.{unit}"
    if unit in SYNONYMS:
        raise InvalidValue(field, f"must be named {SYNONYMS[unit]}")
    try:
        with money.exact():
            return money.parse_price(price / per, field)
    except Inexact, InvalidValue:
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
    rows = session.call("price_book_list_v4", session.tenant, name and session.stored(name), offset, limit, only_own)
    return [_shown(session, row) for row in rows]


def choose(session: Session, names: list[str], former: list[str]) -> list[str]:
    """Those of the names that have a price book, the one in use first."""
    stored = ([session.stored(name) for name in some if "|" not in name] for some in (names, former))
    rows = session.call("price_book_choose_v2", *stored)
    return [name.removeprefix(session.stored("")) for name in rows[0]["value"] or ()]


def _shown(session: Session, row: Row) -> PriceBook:
    effective_at = row["effective_at"] and row["effective_at"].astimezone(UTC)
    return PriceBook(**session.shown(row, "name") | {"effective_at": effective_at})


def _changed_at(session: Session, name: str) -> datetime | None:
    return session.call("price_book_changed_at_v1", session.stored(name))[0]["value"]


class PriceBooks:
    """Finds the price books of one request, reading each account and book once."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._account = cache(partial(billing.read_account, session.connection))
        self._versions = cache(partial(list_price_books, session, 0, None))
        self._changed_at = cache(partial(_changed_at, session))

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
        is_assumed = not (priced.price_book_version or book.effective_at) and len(self.versions(book.name)) > 1
        if at and is_assumed and (changed := self._changed_at(book.name)) and at < changed:
            raise InvalidValue(
                "price_book_version",
                f"is required for usage before {changed.astimezone(UTC):%F %T} UTC, when a version without a date "
                f"changed a price of {book.name}; name one (--price-version), or publish new versions with "
                "effective_at: the new prices from the day of the change, then the old ones from the first day",
            )
        if book.currency != account.currency:
            raise InvalidValue("price_book", f"is in {book.currency}, but the account is in {account.currency}")
        return book
