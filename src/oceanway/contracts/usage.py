"""Turns a provider's `usage` object into quantities of priced units, which never overlap.

Every count in the object is billed, is part of another count, or is refused by name. The readers are in `providers`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from decimal import Decimal
from typing import Any, Final

from oceanway.contracts import money
from oceanway.contracts.errors import InvalidValue
from oceanway.contracts.providers import bedrock, chat, cohere, gemini, top_level
from oceanway.contracts.providers.counts import TOKEN_UNITS, Counts, Quantities, in_units, priced_unit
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
]

COST_MAX: Final = 10**15

_READERS: Final[tuple[tuple[frozenset[str], Callable[[Fields], Counts]], ...]] = (
    (gemini.MARKERS, gemini.read),
    (bedrock.MARKERS, bedrock.read),
    (cohere.MARKERS, cohere.read),
    (chat.MARKERS | top_level.PROVIDER_FIELDS, chat.read),
)


def parse(usage: Mapping[str, Any], units: Collection[str]) -> Quantities:
    """The quantities in `usage`. A top-level field that is one of `units` is always billed as that unit."""
    own_names = {name for name in usage if name in units and name not in TOKEN_UNITS}
    names = usage.keys() - (own_names - top_level.PROVIDER_FIELDS)
    reader = next((reader for markers, reader in _READERS if not markers.isdisjoint(names)), None)
    if usage.get("type") == "duration":  # OpenAI's transcriptions
        reader = chat.read
    if reader is None:
        return top_level.read(usage, units)
    require_input(usage)
    own = {name: money.parse_quantity(usage[name], f"usage.{name}") for name in own_names if usage[name] is not None}
    fields = Fields(usage, "usage")
    fields.skip(*own.keys() - {"total_tokens", "total_token_count"})
    with money.exact():
        counts = reader(fields)
        for count in fields.unread():
            counts.add_unknown(count)
        found = in_units(counts, units, own)
    if not found:
        raise InvalidValue("usage", f"has no quantity; expected {', '.join(sorted(units))}")
    return found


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
        if unit in units:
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
