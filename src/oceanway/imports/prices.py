"""Compares a price file with the published price books, and publishes the differences."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from decimal import Context, Decimal, localcontext
from fnmatch import fnmatchcase
from typing import Final, NamedTuple

from pydantic import ValidationError

from oceanway.client import Client
from oceanway.client.base import list_all, send
from oceanway.client.operations import post
from oceanway.contracts import money
from oceanway.contracts.errors import InvalidValue
from oceanway.imports import litellm
from oceanway.usage.reading import TOP_LEVEL
from oceanway.wire.prices import NewPriceBook, PriceBook, in_effect

CURRENCY: Final = "USD"
_OLD_RULES: Final = "would have reading rules 1; pass --rules 3 once your program no longer bills nested counts itself"
_SMALLEST: Final = Decimal(1).scaleb(-money.PRICE_PLACES_MAX)


class Change(NamedTuple):
    """A version to publish, and the prices that it replaces."""

    new: NewPriceBook
    before: Mapping[str, Decimal]


class Gap(NamedTuple):
    """A field that a price book cannot represent. `field` is empty if the reason is about the whole model."""

    model: str
    field: str
    reason: str


class _Terms(NamedTuple):
    exact: Mapping[str, Decimal]
    rules: int | None
    context_tokens: int | None


@dataclass(slots=True)
class Plan:
    """What an import does with each selected model.

    Attributes:
        skipped: why models are not imported.
        ignored: the fields that are left out: on request, or because they change no ordinary call's price.
        rounded: the models with a price that had more decimal places than a price book stores.
        free: the models that get a version without any price above 0.
        replaced: each version in effect whose prices change, with its successor.
    """

    changes: list[Change] = field(default_factory=list[Change])
    unchanged: list[str] = field(default_factory=list[str])
    skipped: list[Gap] = field(default_factory=list[Gap])
    ignored: list[Gap] = field(default_factory=list[Gap])
    rounded: list[str] = field(default_factory=list[str])
    free: list[str] = field(default_factory=list[str])
    replaced: list[tuple[PriceBook, NewPriceBook]] = field(default_factory=list[tuple[PriceBook, NewPriceBook]])


def plan(
    content: bytes,
    published: Iterable[PriceBook],
    *,
    effective_at: datetime,
    markup_percent: Decimal = Decimal(0),
    models: Sequence[str] = (),
    ignore_fields: Sequence[str] = (),
    rules: int | None = None,
) -> Plan:
    """Compare LiteLLM's price file with the versions in effect at `effective_at`.

    Args:
        models: shell-style patterns, each of which must match a model. By default all models are selected.
        ignore_fields: patterns of the fields that a model may be imported without.
        rules: by default a book keeps its reading rules, and is skipped if they cannot bill the file's prices.
    """
    versions: dict[str, list[PriceBook]] = {}
    for book in published:
        versions.setdefault(book.name, []).append(book)
    result = Plan()
    outdated = {name for name, books in versions.items() if books[-1].rules == TOP_LEVEL}
    with localcontext(Context(prec=120)):
        entries = litellm.read(content)
        for pattern in models:
            if not any(_matches(name, [pattern]) for name in entries):
                raise InvalidValue("model", f"{pattern} matches no model in the file")
        for name, model in sorted(entries.items()):
            if models and not _matches(name, models):
                continue
            gaps = [Gap(name, *gap) for gap in sorted(model.gaps.items())]
            if blocking := [gap for gap in gaps if not _matches(gap.field, ignore_fields)]:
                result.skipped += blocking
                continue
            if rules is None and (name in outdated if name in versions else outdated):
                result.skipped.append(Gap(name, "", _OLD_RULES))
                continue
            result.ignored += gaps + [Gap(name, *gap) for gap in sorted(model.options.items())]
            exact = {unit.name: price * (100 + markup_percent) / 100 for unit, price in model.prices.items()}
            terms = _Terms(exact, rules, model.context_tokens)
            if reason := _compare(result, name, terms, versions.get(name, []), effective_at):
                result.skipped.append(Gap(name, "", reason))
    return result


def _matches(name: str, patterns: Iterable[str]) -> bool:
    return any(name == pattern or fnmatchcase(name, pattern) for pattern in patterns)


def _compare(
    result: Plan, name: str, terms: _Terms, versions: Sequence[PriceBook], effective_at: datetime
) -> str | None:
    """Add a model to the plan, or return why it cannot be imported."""
    exact, rules, context_tokens = terms
    prices = {unit: Decimal(money.text(price.quantize(_SMALLEST))) for unit, price in sorted(exact.items())}
    if not prices:
        return "has no price"
    if any(exact[unit] and not price for unit, price in prices.items()):
        return f"has a price below {_SMALLEST}"
    if other := {book.currency for book in versions} - {CURRENCY}:
        return f"is published in {min(other)}, but the file is in {CURRENCY}"
    current = in_effect(versions, effective_at)
    has_rules = current and (rules is None or (current.rules == rules and not current.is_rules_assumed))
    if current and has_rules and (current.prices, current.context_tokens) == (prices, context_tokens):
        result.unchanged.append(name)
        return None
    version = 1 + max((int(book.version) for book in versions if book.version.isdecimal()), default=0)
    try:
        new = NewPriceBook(
            name=name,
            version=str(version),
            currency=CURRENCY,
            prices=prices,
            effective_at=effective_at,
            rules=rules,
            context_tokens=context_tokens,
        )
    except ValidationError as error:
        first = error.errors()[0]
        return f"{first['loc'][0]}: {first['msg'].removeprefix('Value error, ')}"
    result.changes.append(Change(new, current.prices if current else {}))
    if current and current.prices != prices:
        result.replaced.append((current, new))
    if not any(prices.values()):
        result.free.append(name)
    if prices != exact:
        result.rounded.append(name)
    return None


def own_replaced(client: Client, result: Plan) -> list[tuple[PriceBook, NewPriceBook]]:
    """The versions that no import has published and whose prices the plan changes, each with its successor."""
    own = {(book.name, book.version) for book in list_all(client, "price-books", list[PriceBook], own="true")}
    return [(old, new) for old, new in result.replaced if (old.name, old.version) in own]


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
    """Publish one version of a plan, marked as imported."""
    publication = post("price-books", PriceBook, **change.new.model_dump(exclude_none=True))
    return send(client, replace(publication, query={"imported": "true"}))
