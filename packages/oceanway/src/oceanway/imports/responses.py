"""Gives a row to the reader of live calls as a response, so that it finds the usage outside the usage columns."""

import json
import re
from collections.abc import Callable, Mapping
from decimal import Decimal
from typing import Any, Final, cast

from oceanway.contracts import money
from oceanway.contracts.errors import InvalidValue
from oceanway.usage.providers import batches, service_tier
from oceanway.usage.providers.responses import NAMES, recorded
from oceanway.usage.reading import SYNONYMS

TOTAL: Final = "total_tokens"
LOOSE_TOTAL: Final = "total with ignored tokens "
"""Takes its place if a column of tokens is ignored, so that the total may exceed the others."""
BATCH_RESULT: Final = "batch result "
"""Among the other values of a row if it is the result of a batch's request."""
_INSIDE: Final = (
    "server_tool_use",
    "server_tool_use_details",
    "cache_creation",
    "iterations",
    "prompt_token_details",
    "cached_tokens_details",
    "completion_tokens_details",
    "output_tokens_details",
    "output_token_details",
)
"""The nested members of a usage object. A row that is such an object has them beside its counts."""
_OUTSIDE: Final = ("output", "candidates", "tool_usage", "svg_usage")
READ: Final = frozenset({"speed", "inference_geo", "data_residency", "traffic_type", "tool_usage", "svg_usage"})
"""The members that count with any value."""
MEMBERS: Final = frozenset({*READ, *_INSIDE, *_OUTSIDE, TOTAL})
"""Their headings match in any spelling."""
_COUNTED: Final = re.compile(r":\s*[1-9]|[qQ]ueries['\"]")
_CALLS: Final = re.compile(r"(search|generation|interpreter)_call['\"]")


def of_line(usage: dict[str, Any], rest: Mapping[str, Any]) -> dict[str, Any]:
    """What a live call reports for a response with this usage object and these other members."""
    if all(one is None for one in usage.values()):
        return usage
    name = next((name for name in NAMES[:-1] if isinstance(rest.get(name), dict)), "usage")
    response = {key: one for key, one in rest.items() if key not in NAMES} | {name: usage}
    lost = {key: one for key, one in usage.items() if one is None}  # they are part of the row's identity
    found = lost | cast("dict[str, Any]", recorded(response))
    found = batches.noted(found, batches.RESULT) if BATCH_RESULT in rest else found
    return _as_provider(found) if "tool_usage" in found.keys() - usage.keys() else found


def _as_provider(usage: dict[str, Any]) -> dict[str, Any]:
    """Marks usage that has gained nested counts. Rules 1 and the row's identity then pass over them."""
    return {TOTAL: None} | usage


def beside_columns(
    rest: Mapping[str, Any], numbers: Callable[[Mapping[str, Any]], Mapping[str, Decimal]]
) -> dict[str, Any]:
    """Those other values of a row with a column per unit that can change its cost."""
    found: dict[str, Any] = {}
    for name, value in rest.items():
        if name == TOTAL:
            found |= numbers({name: value})
        elif name in service_tier.LABELS:
            found |= {name: value} if service_tier.matters(name, value) else {}
        elif name in MEMBERS and isinstance(value, str) and value.startswith(("{", "[")):
            found |= _decoded(name, value)
        elif isinstance(value, dict | list) and value:
            found[name] = value
    return found


def _decoded(name: str, text: str) -> dict[str, Any]:
    try:
        return {name: json.loads(text, parse_float=Decimal)}
    except ValueError, ArithmeticError, RecursionError:
        if (_CALLS if name == "output" else _COUNTED).search(text):  # an output can be any text
            raise InvalidValue(name, f"seems to hold usage, but is not JSON; fix it, or pass --ignore {name}") from None
        return {}


def adds_to(usage: Mapping[str, Any], rest: Mapping[str, Any]) -> bool:
    """Whether what `beside_columns` found can show more than these quantities."""
    return bool(rest) and (rest.keys() != {TOTAL} or _exceeds(rest[TOTAL], usage))


def of_columns(usage: dict[str, Any], rest: Mapping[str, Any]) -> dict[str, Any]:
    """As `of_line`, for quantities and what `beside_columns` found."""
    if not usage or not adds_to(usage, rest):
        return usage
    inside = {name: one for name, one in rest.items() if name in _INSIDE}
    if "_tokens" not in repr(inside.get("iterations")):  # an agent's log can have other iterations
        inside.pop("iterations", None)
    if TOTAL in rest and (inside or _exceeds(rest[TOTAL], usage)):
        inside[TOTAL] = rest[TOTAL]
    usage = _as_provider(usage | inside) if inside else usage
    return of_line(usage, {name: one for name, one in rest.items() if name not in NAMES})


def _exceeds(total: Decimal, usage: Mapping[str, Any]) -> bool:
    """Whether a total has tokens that no column bills. With only one side billed, the other is left out on purpose."""
    tokens = {SYNONYMS.get(name, name): one for name, one in usage.items() if re.search("_tokens($|__)", name)}
    if not {"input_tokens", "output_tokens"} <= tokens.keys():
        return False
    return total > money.total(money.parse_quantity(one, f"usage.{name}") for name, one in tokens.items())


def in_tier(usage: dict[str, Any], tier: object) -> dict[str, Any]:
    """The usage object in the service tier that its row names."""
    if tier is None:
        return usage
    if not (own := usage.get("service_tier")):
        return usage | {"service_tier": tier}
    if service_tier.is_special(tier) and service_tier.label(tier, "service_tier") != service_tier.label(
        own, "service_tier"
    ):
        raise InvalidValue(
            "service_tier", "contradicts usage.service_tier; to bill the latter, pass --ignore service_tier"
        )
    return usage
