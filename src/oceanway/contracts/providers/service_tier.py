"""Reads the service tier that a usage object names."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final

from oceanway.contracts.errors import InvalidValue

STANDARD: Final = frozenset({"standard", "default", "auto", "on_demand", "unspecified", "global", "not_available"})
"""What providers call their ordinary tier, speed and region."""

_FIELDS: Final = ("service_tier", "serviceTier", "traffic_type", "trafficType")
_SURCHARGES: Final = ("speed", "inference_geo")  # Anthropic's, which combine with the service tier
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
    words = [name for name in _SURCHARGES if isinstance(usage.get(name), str) and usage[name][:1].isalpha()]
    return "_".join(part for part in (*named, *(label(usage[name], name) for name in words)) if part)


def is_named(usage: Mapping[str, Any]) -> bool:
    """Whether the object names a tier, be it the standard one."""
    return any(usage.get(name) for name in _FIELDS) or bool(read(usage))


def label(value: object, field: str) -> str:
    """A provider's name of a tier as it appears in units, or the empty string for the standard tier."""
    if value is None:
        return ""
    text = _PREFIX.sub("", value.strip().lower().replace("-", "_")) if isinstance(value, str) else None
    if text is None or not _LABEL.fullmatch(text):
        raise InvalidValue(f"usage.{field}", "must be the name of a tier, such as batch")
    return "" if text in STANDARD else text
