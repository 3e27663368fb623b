"""Turns a provider's `usage` object into quantities of priced units, which never overlap.

Every count in the object is billed, is part of another count, or is refused by name. The readers are in `providers`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Mapping
from decimal import Decimal
from typing import Any, Final

from oceanway.contracts import money, tiers
from oceanway.contracts.errors import InvalidValue
from oceanway.contracts.providers import bedrock, chat, cohere, gemini, service_tier, top_level
from oceanway.contracts.providers.counts import TOKEN_UNITS, Counts, Quantities, in_units, priced_unit, prompt_length
from oceanway.contracts.providers.fields import Fields, snake_case
from oceanway.contracts.providers.top_level import DETAILS, SYNONYMS, require_input

__all__ = [
    "DETAILS",
    "SYNONYMS",
    "Quantities",
    "billed_by_0_2",
    "canonical",
    "cost",
    "identity",
    "parse",
    "priced",
    "require_input",
    "require_tier",
]

COST_MAX: Final = 10**15

_READERS: Final[tuple[tuple[frozenset[str], Callable[[Fields], Counts]], ...]] = (
    (gemini.MARKERS, gemini.read),
    (bedrock.MARKERS, bedrock.read),
    (cohere.MARKERS, cohere.read),
    (chat.MARKERS | top_level.PROVIDER_FIELDS, chat.read),
)
_PROMPT_UNIT: Final = re.compile(r"(input|cached|cache_write|ephemeral|tool_use)_(.+_)?tokens")


def parse(usage: Mapping[str, Any], units: Collection[str]) -> Quantities:
    """The quantities of one request, in its tier. A top-level field that is one of `units` is billed as that unit."""
    own_names = _own_names(usage, units)
    reader = _reader(usage, own_names)
    if reader is None:
        found = top_level.read(usage, units)
        return tiers.apply(found, units, "", [_prompt_units(found)]) if tiers.tiered_units(units) else found
    require_input(usage)
    own = {name: money.parse_quantity(usage[name], f"usage.{name}") for name in own_names if usage[name] is not None}
    fields = Fields(usage, "usage")
    fields.skip(*own.keys() - {"total_tokens", "total_token_count"})
    with money.exact():
        counts = reader(fields)
        for count in fields.unread():
            counts.add_unknown(count)
        found = in_units(counts, units, own)
        prompts = counts.prompts or [prompt_length(counts.tokens) + _prompt_units(own)]
    if not found:
        raise InvalidValue("usage", f"has no quantity; expected {', '.join(sorted(units))}")
    return tiers.apply(found, units, service_tier.read(usage), prompts)


def _own_names(usage: Mapping[str, Any], units: Collection[str]) -> set[str]:
    return {name for name in usage if name in units and name not in TOKEN_UNITS}


def _reader(usage: Mapping[str, Any], own_names: set[str]) -> Callable[[Fields], Counts] | None:
    """The reader of a provider's object, or None for quantities by unit."""
    if usage.get("type") == "duration":  # OpenAI's transcriptions
        return chat.read
    names = usage.keys() - (own_names - top_level.PROVIDER_FIELDS)
    return next((reader for markers, reader in _READERS if not markers.isdisjoint(names)), None)


def _prompt_units(quantities: Quantities) -> Decimal:
    return money.total(quantity for unit, quantity in quantities.items() if _PROMPT_UNIT.fullmatch(unit))


def require_tier(usage: Mapping[str, Any], units: Collection[str], earlier: Callable[[], Quantities | None]) -> None:
    """Reject a correction that does not say its tier, unless it stays in the tier of the `earlier` usage.

    Bare quantities cannot show that a call was in a service tier, or that they are the sum of many short requests.
    """
    tiered = tiers.tiered_units(units)
    if not tiered or not tiered.keys().isdisjoint(usage) or service_tier.is_named(usage):
        return
    before = tiers.used(earlier() or (), units)
    after = tiers.used(canonical(parse(usage, units)), units)
    if not before or not after:
        return
    is_moved = {one.service for one in before} != {one.service for one in after}
    is_mixed = len({one.unit for one in before}) < len(before)
    is_resized = max(one.above for one in before) != max(one.above for one in after)
    if is_moved or is_mixed or (is_resized and _reader(usage, _own_names(usage, units)) is None):
        rule = f"would move the run to another tier; add service_tier, or name a tiered unit such as {min(tiered)}"
        raise InvalidValue("usage", rule)


def identity(usage: Mapping[str, Any], units: Collection[str]) -> dict[str, str]:
    """What a repetition of `usage` has in common with it. It is stored, so it must not change when a reader does."""
    try:
        return canonical(top_level.read(usage, units))
    except InvalidValue:
        return canonical({snake_case(count.field): count.value for count in Fields(usage, "usage").unread()})


def billed_by_0_2(usage: Mapping[str, Any], units: Collection[str]) -> dict[str, str] | None:
    """The report that release 0.2.0 stored for `usage`, or None if that release refused it."""
    try:
        return canonical(priced(top_level.read(usage, units), units))
    except InvalidValue:
        return None


def priced(quantities: Quantities, units: Collection[str]) -> Quantities:
    """The quantities in these units. Cache tokens without a price of their own count as input tokens."""
    result: Quantities = {}
    for name, quantity in quantities.items():
        unit = priced_unit(name, units)
        if unit in units and unit not in result and 0 <= quantity < money.LIMIT:
            result[unit] = quantity  # parsed already
        elif unit in units:
            result[unit] = money.parse_quantity(money.total([result.get(unit, Decimal(0)), quantity]), f"usage.{unit}")
        elif quantity:
            raise InvalidValue(f"usage.{name}", f"has no price; the price book has {', '.join(sorted(units))}")
    if not result:
        raise InvalidValue("usage", f"has no priced unit; expected {', '.join(sorted(units))}")
    return result


def cost(quantities: Quantities, prices: Mapping[str, Decimal]) -> Decimal:
    """The exact price of the quantities."""
    with money.exact():
        amount = money.total([quantity * prices[unit] for unit, quantity in quantities.items()])
    if amount >= COST_MAX:
        raise InvalidValue("usage", f"must cost less than {COST_MAX:,}")
    return amount


def canonical(quantities: Quantities) -> dict[str, str]:
    """The stored form, in which equal usage compares equal."""
    return {unit: money.text(quantity) for unit, quantity in sorted(quantities.items()) if quantity}
