"""How a task's arguments are stored, so that canonical JSON does not change them."""

import json
import re
from typing import Final, cast

from pydantic import JsonValue

from seapost.contracts.examination import INTEGER_MAX

VALUE_BYTES_MAX: Final = 2**20
"""Of a task's return value."""
_TEXT: Final = "$json"
_ORDER: Final = "$order"
_CONTAINERS: Final = frozenset({dict, list})
_UNSTORABLE: Final = re.compile(r"[\x00\ud800-\udfff]")
_COMPACT: Final = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"))


def packed(value: JsonValue) -> JsonValue:
    """Canonical JSON would sort keys, turn 1.0 into 1 and refuse a 64-bit ID. Fields stay fields, to be masked."""
    if value is None or (isinstance(value, str) and (value.isprintable() or not _UNSTORABLE.search(value))):
        return value
    if isinstance(value, dict) and _TEXT not in value and _ORDER not in value:
        fields: dict[str, JsonValue] = {name: None if item is None else packed(item) for name, item in value.items()}
        return fields if [*value] == sorted(value) else {**fields, _ORDER: [*value]}
    if isinstance(value, list):
        return [packed(item) for item in value]
    return value if isinstance(value, int) and abs(value) <= INTEGER_MAX else {_TEXT: json.dumps(value)}


def packed_whole(value: JsonValue) -> JsonValue:
    """The arguments as one value, which `unpacked` also reads. `packed` adds a value for each float and each key."""
    return {_TEXT: compact_json(value).decode()}


def compact_json(value: object) -> bytes:
    """JSON in UTF-8, without spaces. Of all letters, only a lone surrogate is escaped."""
    return _COMPACT.encode(value).encode(errors="backslashreplace")


def unpacked(value: JsonValue) -> JsonValue:
    """Stored arguments as the caller gave them."""
    if not isinstance(value, dict):
        return [unpacked(item) for item in value] if isinstance(value, list) else value
    if _TEXT in value:
        return json.loads(str(value[_TEXT]))
    names = cast("list[str]", value.get(_ORDER) or sorted(value))
    return {name: unpacked(item) if type(item := value[name]) in _CONTAINERS else item for name in names}
