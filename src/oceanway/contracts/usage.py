"""Turns a provider's `usage` object into quantities of priced units.

OpenAI includes cached tokens in its input count, and Anthropic counts them separately. Our units never overlap.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from decimal import Decimal
from typing import Any, Final, cast

from oceanway.contracts import money
from oceanway.contracts.errors import InvalidValue

INPUT: Final = "input_tokens"
OUTPUT: Final = "output_tokens"
CACHED: Final = "cached_input_tokens"
CACHE_WRITE: Final = "cache_write_tokens"
COST_MAX: Final = 10**15

SYNONYMS: Final = {
    "prompt_tokens": INPUT,
    "completion_tokens": OUTPUT,
    "cache_read_input_tokens": CACHED,
    "cache_creation_input_tokens": CACHE_WRITE,
}
DETAILS: Final = ("prompt_tokens_details", "input_tokens_details", "input_token_details")
_DETAIL_UNITS: Final = {
    **dict.fromkeys(("cached_tokens", "cache_read"), CACHED),
    **dict.fromkeys(("cache_write_tokens", "cache_creation_tokens", "cache_creation"), CACHE_WRITE),
}
_PROVIDER_FIELDS: Final = frozenset(
    {*SYNONYMS, *DETAILS, "output_tokens_details", "total_tokens", "service_tier", "server_tool_use", "cache_creation"}
)

Quantities = dict[str, Decimal]


def parse(usage: Mapping[str, Any], units: Collection[str]) -> Quantities:
    """The quantities in `usage`. A provider's other fields, such as timings, count only if they are in `units`."""
    is_provider = not _PROVIDER_FIELDS.isdisjoint(usage)
    found: Quantities = {}
    for name, value in usage.items():
        unit = SYNONYMS.get(name, name)
        if is_provider and (value is None or unit not in (*units, *SYNONYMS.values())):
            continue
        quantity = money.parse_quantity(value, f"usage.{name}")
        if found.setdefault(unit, quantity) != quantity:
            raise InvalidValue(f"usage.{name}", f"contradicts another field that counts {unit}")
    require_input(usage)
    _separate_cached(found, usage)
    if not found:
        raise InvalidValue("usage", f"has no quantity; expected {', '.join(sorted(units))}")
    return found


def require_input(usage: Mapping[str, Any]) -> None:
    """Reject an empty input count beside an output count. Every call has input, so the count was lost."""
    filled = {SYNONYMS.get(name, name) for name, value in usage.items() if value not in (None, "")}
    for name in usage:
        if SYNONYMS.get(name, name) == INPUT and INPUT not in filled and OUTPUT in filled:
            raise InvalidValue(f"usage.{name}", "must not be empty when there are output tokens")


def _included_counts(usage: Mapping[str, Any]) -> Iterator[tuple[str, str, object]]:
    """The unit, field and value of each cache count that is part of the input count."""
    for name in DETAILS:
        if (details := usage.get(name)) is not None:
            if not isinstance(details, dict):
                raise InvalidValue(f"usage.{name}", "must be an object")
            for key, unit in _DETAIL_UNITS.items():
                yield unit, f"usage.{name}.{key}", cast("dict[str, object]", details).get(key)
    if usage.get("prompt_tokens") is not None:  # LiteLLM keeps Anthropic's fields beside OpenAI's inclusive count
        for name, unit in SYNONYMS.items():
            if unit in {CACHED, CACHE_WRITE}:
                yield unit, f"usage.{name}", usage.get(name)


def _separate_cached(found: Quantities, usage: Mapping[str, Any]) -> None:
    separated: set[str] = set()
    for unit, field, value in _included_counts(usage):
        if value is None or not (count := money.parse_quantity(value, field)):
            continue
        if found.setdefault(unit, count) != count:
            raise InvalidValue(field, f"contradicts another field that counts {unit}")
        if unit not in separated:
            if count > found.get(INPUT, 0):
                raise InvalidValue(field, "must not exceed the input tokens")
            found[INPUT] = money.difference(found[INPUT], count)
            separated.add(unit)


def priced(quantities: Quantities, units: Collection[str]) -> Quantities:
    """The quantities in these units. Cache tokens without a price of their own count as input tokens."""
    result: Quantities = {}
    for name, quantity in quantities.items():
        unit = INPUT if name in {CACHED, CACHE_WRITE} and name not in units else name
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
