"""Reads quantities by unit, and only the top-level and cache counts of a provider's object.

These are the reading rules 1, of release 0.2.0. Stored fingerprints and the IDs of imported rows are made from
them, so the results must never change.
"""

from collections.abc import Collection, Iterator, Mapping
from typing import Any, Final, cast

from oceanway.contracts import money
from oceanway.contracts.errors import InvalidValue
from oceanway.usage.providers.counts import CACHE_WRITE, CACHED, INPUT, OUTPUT, Quantities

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
PROVIDER_FIELDS: Final = frozenset(
    {*SYNONYMS, *DETAILS, "output_tokens_details", "total_tokens", "service_tier", "server_tool_use", "cache_creation"}
)
READ_PATHS: Final = frozenset(
    {*SYNONYMS, *SYNONYMS.values(), "total_tokens", *(f"{name}.{key}" for name in DETAILS for key in _DETAIL_UNITS)}
)
"""The counts of a provider's object that `read` covers."""


def read(usage: Mapping[str, Any], units: Collection[str]) -> Quantities:
    """The quantities in `usage`. A provider's other fields, such as timings, count only if they are in `units`."""
    is_provider = not PROVIDER_FIELDS.isdisjoint(usage)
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
