"""Compares a price file with the published price books, and publishes the differences."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from decimal import Context, Decimal, localcontext
from fnmatch import fnmatchcase
from typing import Final, NamedTuple

from pydantic import ValidationError

from oceanway.client import Client
from oceanway.client.base import send
from oceanway.client.operations import post
from oceanway.contracts import money
from oceanway.contracts.errors import InvalidValue
from oceanway.imports import litellm
from oceanway.usage.reading import TOP_LEVEL
from oceanway.wire.prices import NewPriceBook, PriceBook, in_effect

CURRENCY: Final = "USD"
_OLD_RULES: Final = "would have reading rules 1; pass --rules 3 once your program no longer bills nested counts itself"
_OWN: Final = "has your own prices; pass --yes to replace them"
_FREE: Final = "has only prices of 0, which can mean unknown; if it is free, pass its exact name to --model"
_NO_MARKUP: Final = "would fall by one factor, as if it lost a markup that is not stored; pass --markup, also for 0"
_SMALLEST: Final = Decimal(1).scaleb(-money.PRICE_PLACES_MAX)


class Change(NamedTuple):
    """A version to publish, the prices that it replaces, and its markup in percent."""

    new: NewPriceBook
    before: Mapping[str, Decimal]
    markup: Decimal


class Gap(NamedTuple):
    """A field that a price book cannot represent. `field` is empty if the reason is about the whole model."""

    model: str
    field: str
    reason: str


class _Terms(NamedTuple):
    markup: Decimal | None
    rules: int | None
    models: Sequence[str]
    keep_own: bool


@dataclass(slots=True)
class Plan:
    """What an import does with each selected model.

    Attributes:
        skipped: why models are not imported.
        ignored: the fields that are left out: on request, or because they change no ordinary call's price.
        rounded: the models with a price that had more decimal places than a price book stores.
        free: the models that get a version without any price above 0.
        replaced: each of the seller's own versions whose prices change, with its successor.
        confirmed: the imported versions that stay, but lack the markup of this import.
    """

    changes: list[Change] = field(default_factory=list[Change])
    unchanged: list[str] = field(default_factory=list[str])
    skipped: list[Gap] = field(default_factory=list[Gap])
    ignored: list[Gap] = field(default_factory=list[Gap])
    rounded: list[str] = field(default_factory=list[str])
    free: list[str] = field(default_factory=list[str])
    replaced: list[tuple[PriceBook, NewPriceBook]] = field(default_factory=list[tuple[PriceBook, NewPriceBook]])
    confirmed: list[Change] = field(default_factory=list[Change])

    def add(self, change: Change, current: PriceBook | None, *, is_rounded: bool) -> None:
        """Plan a version in place of the one that is in effect at its time."""
        new = change.new
        self.changes.append(change)
        if current and not current.is_imported and current.prices != new.prices:
            self.replaced.append((current, new))
        if not any(new.prices.values()) and new.name not in self.free:
            self.free.append(new.name)
        if is_rounded and new.name not in self.rounded:
            self.rounded.append(new.name)


def plan(
    content: bytes,
    published: Iterable[PriceBook],
    *,
    effective_at: datetime,
    markup_percent: Decimal | None = None,
    models: Sequence[str] = (),
    ignore_fields: Sequence[str] = (),
    rules: int | None = None,
    keep_own: bool = False,
) -> Plan:
    """Compare LiteLLM's price file with the versions in effect at `effective_at`, and at each later change.

    Args:
        markup_percent: by default a book keeps its markup.
        models: shell-style patterns, each of which must match a model. By default all models are selected.
        ignore_fields: patterns of the fields that a model may be imported without.
        rules: by default a book keeps its reading rules, and is skipped if they cannot bill the file's prices.
        keep_own: skip a change that would replace one of the seller's own versions.
    """
    versions: dict[str, list[PriceBook]] = {}
    for book in published:
        versions.setdefault(book.name, []).append(book)
    result, terms = Plan(), _Terms(markup_percent, rules, models, keep_own)
    outdated = {name for name, books in versions.items() if books[-1].rules == TOP_LEVEL}
    with localcontext(Context(prec=120)):
        entries = litellm.read(content)
        for pattern in models:
            if not any(_matches(name, [pattern]) for name in entries):
                raise InvalidValue("model", f"{pattern} matches no model in the file")
        for name, model in sorted(entries.items()):
            if models and not _matches(name, models):
                continue
            books = versions.get(name, [])
            times = _times(model, books, effective_at)
            gaps = sorted({Gap(name, *gap) for time in times for gap in model.at(time).gaps.items()})
            if blocking := [gap for gap in gaps if not _matches(gap.field, ignore_fields)]:
                result.skipped += blocking
                continue
            if rules is None and (name in outdated if name in versions else outdated):
                result.skipped.append(Gap(name, "", _OLD_RULES))
                continue
            options = sorted({Gap(name, *gap) for time in times for gap in model.at(time).options.items()})
            count = len(result.changes)
            reasons = [_compare(result, name, model, terms, books, time) for time in times]
            result.skipped += [Gap(name, "", reason) for reason in dict.fromkeys(reasons) if reason]
            result.ignored += [] if all(reasons) else gaps + options
            if len(result.changes) == count and not any(reasons):
                result.unchanged.append(name)
    return result


def _matches(name: str, patterns: Iterable[str]) -> bool:
    return any(name == pattern or fnmatchcase(name, pattern) for pattern in patterns)


def _times(model: litellm.Model, versions: Sequence[PriceBook], start: datetime) -> list[datetime]:
    """The start, the announced changes, and those of earlier imports, which the file may have moved or withdrawn.

    A file for an earlier period is outdated from the first past version that it does not announce.
    """
    now = datetime.now(UTC)
    later = [(book.effective_at, book) for book in versions if book.effective_at and book.effective_at > start]
    times = {*model.scheduled, *(time for time, book in later if time > now and book.is_imported)}
    ends = [time for time, _ in later if time <= now and time not in times]
    return [start, *sorted(time for time in times if start < time and all(time < end for end in ends))]


def _compare(
    result: Plan, name: str, model: litellm.Model, terms: _Terms, versions: list[PriceBook], time: datetime
) -> str | None:
    """Add the model's prices at a time to the plan and to `versions`, or return why they cannot be imported."""
    then, current = model.at(time), in_effect(versions, time)
    imported = [book for book in versions if book.is_imported]
    source = in_effect(imported, time) or next(iter(imported), None)
    known = source.markup if source and terms.markup is None else terms.markup
    markup = known or Decimal(0)
    exact = {unit.name: price * (100 + markup) / 100 for unit, price in then.prices.items()}
    prices = {unit: Decimal(money.text(price.quantize(_SMALLEST))) for unit, price in sorted(exact.items())}
    if reason := _obstacle(exact, prices, versions):
        return reason
    rules = terms.rules
    has_rules = current and (rules is None or (current.rules == rules and not current.is_rules_assumed))
    if current and has_rules and (current.prices, current.context_tokens) == (prices, then.context_tokens):
        if current.is_imported and current.markup != markup and (known is not None or any(prices.values())):
            same = NewPriceBook(name=name, version=current.version, currency=CURRENCY, prices=prices)
            result.confirmed.append(Change(same, prices, markup))
        return None
    if current and not current.is_imported and terms.keep_own:
        return _OWN
    if not any(prices.values()) and name not in terms.models:
        return _FREE
    if current and current.is_imported and known is None and _is_marked_up(current.prices, model):
        return _NO_MARKUP
    version = 1 + max((int(book.version) for book in versions if book.version.isdecimal()), default=0)
    try:
        new = NewPriceBook(
            name=name,
            version=str(version),
            currency=CURRENCY,
            prices=prices,
            effective_at=time,
            rules=rules,
            context_tokens=then.context_tokens,
        )
    except ValidationError as error:
        first = error.errors()[0]
        return f"{first['loc'][0]}: {first['msg'].removeprefix('Value error, ')}"
    result.add(Change(new, current.prices if current else {}, markup), current, is_rounded=prices != exact)
    versions.append(PriceBook(**new.model_dump(exclude_none=True), is_imported=True, markup=markup))
    return None


def _obstacle(exact: Mapping[str, Decimal], prices: Mapping[str, Decimal], versions: Iterable[PriceBook]) -> str | None:
    if not prices:
        return "has no price"
    if any(exact[unit] and not price for unit, price in prices.items()):
        return f"has a price below {_SMALLEST}"
    if other := {book.currency for book in versions} - {CURRENCY}:
        return f"is published in {min(other)}, but the file is in {CURRENCY}"
    return None


def _is_marked_up(prices: Mapping[str, Decimal], model: litellm.Model) -> bool:
    """Whether the prices equal none of the entry's, old or announced, but exceed some by one factor."""
    factors = [
        {round(prices[unit.name] / price, 6) for unit, price in one.prices.items() if price and unit.name in prices}
        for one in (model, *model.scheduled.values())
    ]
    uniform = [min(some) for some in factors if len(some) == 1]
    return 1 not in uniform and any(factor > 1 for factor in uniform)


def way_back(old: PriceBook, new: NewPriceBook) -> str:
    """The Python that publishes replaced prices again. Of two versions with the same date, the later one applies."""
    terms = {
        "prices": {unit: money.text(price) for unit, price in old.prices.items()},
        "version": f"before-{new.version}",
        "rules": None if old.is_rules_assumed and not new.rules else old.rules,
        "context_tokens": old.context_tokens,
    }
    given = ", ".join(f"{name}={value!r}" for name, value in terms.items() if value)
    return f"client.publish_prices({old.name!r}, {given}, effective_at=datetime.fromisoformat('{new.effective_at}'))"


def publish(client: Client, change: Change) -> PriceBook:
    """Publish one version of a plan, marked as imported and with its markup."""
    publication = post("price-books", PriceBook, **change.new.model_dump(exclude_none=True))
    return send(client, replace(publication, query={"imported": "true", "markup": money.text(change.markup)}))
