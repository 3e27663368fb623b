"""Reads the service tier that a usage object names."""

import re
from collections.abc import Mapping
from typing import Any, Final, cast

from oceanway.contracts.errors import InvalidValue

STANDARD: Final = frozenset({"standard", "default", "auto", "on_demand", "unspecified", "global", "not_available"})
"""What providers call their ordinary tier, speed and region."""

_FIELDS: Final = ("service_tier", "serviceTier", "traffic_type", "trafficType")
_SURCHARGES: Final = ("speed", "inference_geo")  # Anthropic's, which combine with the service tier
LABELS: Final = (*_SURCHARGES, "data_residency", "traffic_type", "trafficType")
"""The fields other than `service_tier` that decide the tier."""
_PREFIX: Final = re.compile(r"^(service_tier|traffic_type|on_demand)_")
_LABEL: Final = re.compile(r"([a-z][a-z0-9_]{0,39})?")


def read(usage: Mapping[str, Any]) -> str:
    """A name such as `batch` or `fast_us`, or the empty string for the standard tier."""
    named = {label(usage[name], name) for name in _FIELDS if name in usage} - {""}
    for name in ("input_token_details", "output_token_details"):  # LangChain prefixes its details with the tier
        if isinstance(usage.get(name), Mapping):
            named |= {str(key).partition("_")[0] for key in usage[name]} & {"priority", "flex"}
    if len(named) > 1:
        raise InvalidValue("usage.service_tier", f"must name one tier, not {' and '.join(sorted(named))}")
    words = [name for name in _SURCHARGES if is_word(usage.get(name))]
    return "_".join(part for part in (*named, *(label(usage[name], name) for name in words)) if part)


def with_residency(usage: Mapping[str, Any]) -> Mapping[str, Any]:
    """The object with its `data_residency` as the region. No provider returns that field; the seller adds it."""
    region = label(usage.get("data_residency"), "data_residency")
    if "data_residency" not in usage:
        return usage
    rest = {name: value for name, value in usage.items() if name != "data_residency"}
    return rest | {"inference_geo": region} if region else rest


def is_word(value: object) -> bool:
    """Whether a value can be the name of a tier. A `speed` can also be a number."""
    return isinstance(value, str) and value[:1].isalpha()


def is_special(value: object) -> bool:
    """Whether a value is a word other than those for the standard tier."""
    return is_word(value) and _normal(str(value)) not in STANDARD


def matters(name: str, value: object) -> bool:
    """Whether one of `LABELS` would change the tier of a usage object, or have it refused."""
    return is_special(value) or (bool(value) and name not in _SURCHARGES and not is_word(value))


def _normal(text: str) -> str:
    return _PREFIX.sub("", text.strip().lower().replace("-", "_"))


def without(usage: Mapping[str, Any]) -> dict[str, Any]:
    """The object without its fields for the tier, and without those that were found beside it."""

    def kept(values: Mapping[str, Any]) -> dict[str, Any]:
        return {name: value for name, value in values.items() if name not in {*_FIELDS, *LABELS}}

    return {name: kept(cast("Any", one)) if isinstance(one, dict) else one for name, one in kept(usage).items()}


def is_named(usage: Mapping[str, Any]) -> bool:
    """Whether the object names a tier, be it the standard one."""
    return any(usage.get(name) for name in _FIELDS) or bool(read(usage))


def label(value: object, field: str) -> str:
    """A provider's name of a tier as it appears in units, or the empty string for the standard tier."""
    if value is None:
        return ""
    text = _normal(value) if isinstance(value, str) else None
    if text is None or not _LABEL.fullmatch(text):
        raise InvalidValue(f"usage.{field}", "must be the name of a tier, such as batch")
    return "" if text in STANDARD else text
