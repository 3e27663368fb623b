"""What a reader found in a usage object, and its conversion to the units of a price book.

Readers add and subtract inside `money.exact()`, which `oceanway.usage.reading.parse` enters.
"""

import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from decimal import Decimal
from typing import Final, NamedTuple

from oceanway.contracts.errors import InvalidValue
from oceanway.usage.providers.fields import ABSENT, Count, snake_case

INPUT: Final = "input_tokens"
OUTPUT: Final = "output_tokens"
CACHED: Final = "cached_input_tokens"
CACHE_WRITE: Final = "cache_write_tokens"
TOKEN_UNITS: Final = (INPUT, CACHED, CACHE_WRITE, OUTPUT)
OUTPUT_IMAGES: Final = "output_image_tokens"
REASONING: Final = "reasoning_tokens"
SEARCHES: Final = "web_search_requests"
MAPS: Final = "google_maps_requests"
PER_PROMPT: Final = {SEARCHES: "web_search_prompts", MAPS: "google_maps_prompts"}
"""For each unit of queries, the unit that a request pays once, however many it makes."""
UNITEMIZED: Final = "unitemized_tokens"
"""The tokens that appear only in the provider's total."""

_FREE: Final = frozenset({"web_fetch_requests", "tool_search_requests", "tool_calls_requested"})
"""Providers charge nothing for these, so they need no price."""
_ZERO: Final = Decimal(0)

Quantities = dict[str, Decimal]


class Part(NamedTuple):
    """Tokens that `whole` includes. They move to the first of `units` that has a price, and otherwise stay."""

    whole: str
    units: tuple[str, ...]
    tokens: Count


class Extra(NamedTuple):
    """A count that no token unit includes. One of `units` must have a price."""

    units: tuple[str, ...]
    quantity: Count


class OtherModel(NamedTuple):
    """The counts of a model that the billed model called. Its units start with `prefix`."""

    prefix: str
    path: str
    counts: Counts


@dataclass(slots=True)
class Counts:
    """The counts of one model.

    Attributes:
        tokens: the quantities of `TOKEN_UNITS`, which never overlap.
        total: the provider's own total.
        unitemized: by how much `total` exceeds `tokens`.
        prompts: the length of each prompt, if the call had several.
        is_sum: whether the counts are those of several requests, each of which pays for a search by prompt.
    """

    tokens: Quantities = field(default_factory=Quantities)
    parts: list[Part] = field(default_factory=list[Part])
    extras: list[Extra] = field(default_factory=list[Extra])
    total: Count = ABSENT
    unitemized: Decimal = _ZERO
    other_models: list[OtherModel] = field(default_factory=list[OtherModel])
    prompts: list[Decimal] = field(default_factory=list[Decimal])
    is_sum: bool = False

    def add(self, unit: str, count: Count) -> None:
        """Add to a token unit, unless the count is absent."""
        if count.field:
            self.tokens[unit] = self.tokens.get(unit, _ZERO) + count.value

    def separate(self, unit: str, count: Count) -> None:
        """Move cache tokens out of an input count that includes them."""
        if count.value > self.tokens.get(INPUT, _ZERO):
            raise InvalidValue(count.field, "must not exceed the input tokens")
        if count:
            self.tokens[INPUT] -= count.value
            self.add(unit, count)

    def add_part(self, whole: str, count: Count, *units: str) -> None:
        """Note tokens that `whole` includes."""
        if count:
            self.parts.append(Part(whole, units, count))

    def add_input_medium(self, medium: str, count: Count, cached: Count) -> None:
        """Note input tokens of a medium, such as audio, of which `cached` were read from the cache."""
        if count.field and cached.value > count.value:
            raise InvalidValue(cached.field, f"must not exceed {count.field}")
        media = (medium, "image") if medium == "document" else (medium,)  # Gemini prices PDF pages as images
        units = [unit for one in media for unit in (f"input_{one}_tokens", f"{one}_tokens")]
        self.add_part(INPUT, Count(max(count.value - cached.value, _ZERO), count.field), *units)
        self.add_part(CACHED, cached, *[f"cached_{one}_tokens" for one in media], CACHED, *units)

    def add_output_medium(self, medium: str, count: Count) -> None:
        """Note output tokens of a medium."""
        self.add_part(OUTPUT, count, f"output_{medium}_tokens", f"{medium}_tokens")

    def add_lifetime(self, lifetime: str, count: Count) -> None:
        """Note cache writes with a lifetime such as `1h`."""
        self.add_part(CACHE_WRITE, count, f"cache_write_{lifetime}_tokens", f"ephemeral_{lifetime}_input_tokens")

    def add_extra(self, count: Count, *units: str) -> None:
        """Note a count that no token unit includes."""
        if count:
            self.extras.append(Extra(units, count))

    def add_unknown(self, count: Count) -> None:
        """Note a count of unknown meaning. Its unit is its own name, or its path joined by underscores."""
        names = [name for name in re.split(r"[.\[\]]", snake_case(count.field))[1:] if name and not name.isdigit()]
        units = [unit for unit in (*names[-1:], "_".join(names)) if unit and unit not in TOKEN_UNITS]
        if not units:
            raise InvalidValue(count.field, "does not belong in this provider's usage object")
        self.add_extra(count, *units, *([MAPS] if "google_maps_grounding_requests" in units else []))  # LiteLLM's name

    def surplus(self, total: Count) -> Decimal:
        """By how much the provider's total exceeds the tokens. A total of 0 counts as absent."""
        return total.value - sum(self.tokens.values()) if total else _ZERO

    def check_total(self, total: Count) -> None:
        """Raise if the total is too small, and note the tokens that only it counts."""
        self.total, self.unitemized = total, self.surplus(total)
        if self.unitemized < 0:
            raise InvalidValue(total.field, f"must be at least the sum of the counts, {sum(self.tokens.values())}")


def in_units(counts: Counts, units: Collection[str], own: Mapping[str, Decimal]) -> Quantities:
    """The quantities of a price book's units. The result can also have `TOKEN_UNITS` that have no price.

    Args:
        own: the top-level fields that the price book names. They replace nested counts of the same unit.
    """
    found = dict(counts.tokens)
    _move_parts(found, [part for part in counts.parts if own.keys().isdisjoint(part.units)], units)
    for names, count in counts.extras:
        if repeated := own.keys() & names:
            if own[min(repeated)] != count.value:
                raise InvalidValue(count.field, f"contradicts usage.{min(repeated)}")
        elif unit := _first_priced(names, units):
            _add(found, unit, count.value)
        elif unit := _first_priced((PER_PROMPT.get(name, "") for name in names), units):
            found[unit] = _searching_prompts(counts, count, unit)
        elif _FREE.isdisjoint(names):
            raise _no_price(count.field, names[0])
    if counts.unitemized and not _is_billed_by_name(counts, own):
        if UNITEMIZED not in units:
            rule = f"exceeds the sum of the counts by {counts.unitemized}; to bill these tokens, price {UNITEMIZED}"
            raise InvalidValue(counts.total.field, rule)
        _add(found, UNITEMIZED, counts.unitemized)
    for prefix, path, other in counts.other_models:
        _add_other_model(found, other, prefix, path, units)
    return found | dict(own)


def _searching_prompts(counts: Counts, queries: Count, unit: str) -> Decimal:
    if counts.is_sum and queries.value > 1:
        raise InvalidValue(queries.field, f"does not show how many requests searched; report {unit}")
    return Decimal(1)


def _move_parts(found: Quantities, parts: Iterable[Part], units: Collection[str]) -> None:
    limits = dict(found)
    limits[INPUT] = prompt_length(found)
    for whole, names, count in parts:
        unit = _first_priced(names, units)
        if count.value > (found if unit else limits).get(whole, _ZERO):
            raise InvalidValue(count.field, f"must not exceed the {whole} that include it")
        if unit:
            found[whole] -= count.value
            _add(found, unit, count.value)


def _is_billed_by_name(counts: Counts, own: Mapping[str, Decimal]) -> bool:
    """Whether the surplus of the total is billed already, as the total itself or as tokens of another name."""
    named = [value for name, value in own.items() if "token" in name]
    named += [count.value for _, count in counts.extras if "token" in count.field.lower().rpartition(".")[2]]
    return counts.total.field.removeprefix("usage.") in own or counts.unitemized in {*named, sum(named)}


def _add_other_model(found: Quantities, other: Counts, prefix: str, path: str, units: Collection[str]) -> None:
    priced = {unit.removeprefix(prefix) for unit in units if unit.startswith(prefix)}
    for name, quantity in in_units(other, priced, {}).items():
        unit = priced_unit(name, priced)
        if unit in priced:
            _add(found, prefix + unit, quantity)
        elif quantity:
            raise _no_price(path, prefix + unit)


def prompt_length(tokens: Quantities) -> Decimal:
    """The input tokens, with those read from and written to the cache."""
    return sum((tokens.get(unit, _ZERO) for unit in (INPUT, CACHED, CACHE_WRITE)), _ZERO)


def priced_unit(unit: str, units: Collection[str]) -> str:
    """The unit itself, except that cache tokens without a price of their own count as input tokens."""
    return INPUT if unit in {CACHED, CACHE_WRITE} and unit not in units else unit


def _first_priced(names: Iterable[str], units: Collection[str]) -> str | None:
    return next((name for name in names if name in units), None)


def _add(found: Quantities, unit: str, quantity: Decimal) -> None:
    found[unit] = found.get(unit, _ZERO) + quantity


def _no_price(path: str, unit: str) -> InvalidValue:
    return InvalidValue(path, f"has no price; add {unit} to the price book, at 0 if it is free")
