"""Reads an SDK's objects and their dictionaries alike."""

import dataclasses
from collections.abc import Mapping, Sequence
from decimal import Decimal
from types import SimpleNamespace
from typing import Any, Final, cast

from pydantic import BaseModel

from oceanway.usage.providers.top_level import PROVIDER_FIELDS

_INPUTS: Final = frozenset({"input_tokens", "prompt_tokens"})
_COUNTS: Final = _INPUTS | {"output_tokens", "completion_tokens"}


def member(value: object, *names: str) -> object:
    """The first of these members that is not null."""
    for name in names:
        if isinstance(value, Mapping):
            found = cast("Mapping[str, object]", value).get(name)
        else:
            found = getattr(value, name, None)
        if found is not None:
            return found
    return None


def items(value: object, *names: str) -> Sequence[object]:
    """The member that is a list, or no items."""
    found = member(value, *names)
    return cast("Sequence[object]", found) if isinstance(found, list | tuple) else ()


def as_dict(value: object) -> dict[str, Any] | None:
    """An object's members without nulls. A null input or output count stays, because it may have been lost."""
    fields: Mapping[str, Any]
    match value:
        case BaseModel():
            fields = {name: None for name, one in value if one is None} | value.model_dump(exclude_none=True)
        case Mapping():
            fields = cast("Mapping[str, Any]", value)
        case SimpleNamespace():
            fields = vars(value)
        case _ if dataclasses.is_dataclass(value) and not isinstance(value, type):
            fields = dataclasses.asdict(value)
        case _:
            return None
    kept = _INPUTS if PROVIDER_FIELDS.isdisjoint(fields) else _COUNTS  # Cohere's embeddings have a null output count
    return {name: one for name, one in fields.items() if one is not None or name in kept}


def total(usages: Sequence[object]) -> dict[str, Any]:
    """The sum of each count, at any depth. Of any other member, the last value stays."""
    result: dict[str, Any] = {}
    for usage in usages:
        for name, value in (as_dict(usage) or {}).items():
            if as_dict(value) is not None:
                result[name] = total([result.get(name), value])
            elif isinstance(value, int | float | Decimal):
                result[name] = (result.get(name) or 0) + value
            elif value is not None or name not in result:
                result[name] = value
    return result
