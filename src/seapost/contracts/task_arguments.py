"""How a task's arguments are stored, so that canonical JSON does not change them."""

from __future__ import annotations

import json
import re
from typing import Final, cast

from pydantic import JsonValue

from seapost.contracts.examination import INTEGER_MAX

_TEXT: Final = "$json"
_ORDER: Final = "$order"
_UNSTORABLE: Final = re.compile(r"[\x00\ud800-\udfff]")


def packed(value: JsonValue) -> JsonValue:
    """Canonical JSON would sort keys, turn 1.0 into 1 and refuse a 64-bit ID. Fields stay fields, to be masked."""
    match value:
        case list():
            return [packed(item) for item in value]
        case dict() if not {_TEXT, _ORDER} & value.keys():
            order: dict[str, JsonValue] = {} if list(value) == sorted(value) else {_ORDER: [*value]}
            return {name: packed(item) for name, item in value.items()} | order
        case str() if not _UNSTORABLE.search(value):
            return value
        case int() | None if abs(value or 0) <= INTEGER_MAX:
            return value
        case _:
            return {_TEXT: json.dumps(value)}


def unpacked(value: JsonValue) -> JsonValue:
    """Stored arguments as the caller gave them."""
    if not isinstance(value, dict):
        return [unpacked(item) for item in value] if isinstance(value, list) else value
    if _TEXT in value:
        return json.loads(str(value[_TEXT]))
    return {name: unpacked(value[name]) for name in cast("list[str]", value.get(_ORDER) or sorted(value))}
