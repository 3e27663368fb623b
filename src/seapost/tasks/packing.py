"""Packs a task's arguments, so that storing them as canonical JSON does not change them.

Every event is stored as an envelope, a document in canonical JSON, so that equal events have equal bytes
(`contracts/canonical.py`). That form sorts keys, turns 1.0 into 1, and refuses a 64-bit integer. So such a value is
stored as text under `$json`, and a dictionary's order under `$order`.

For example, `{"b": 1.0, "a": 2}` is packed as `{"b": {"$json": "1.0"}, "a": 2, "$order": ["b", "a"]}`.
"""

import json
import re
from typing import Final, cast

from pydantic import JsonValue

from seapost.contracts.examination import INTEGER_MAX

VALUE_BYTES_MAX: Final = 2**20
"""The largest return value of a task that is stored."""
_TEXT: Final = "$json"
_ORDER: Final = "$order"
_CONTAINERS: Final = frozenset({dict, list})
_UNSTORABLE: Final = re.compile(r"[\x00\ud800-\udfff]")
_COMPACT: Final = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"))


def packed(value: JsonValue) -> JsonValue:
    """Pack a value. Dictionaries keep their keys, so that the setting `masked_fields` can hide single ones."""
    if value is None or (isinstance(value, str) and (value.isprintable() or not _UNSTORABLE.search(value))):
        return value
    if isinstance(value, dict) and _TEXT not in value and _ORDER not in value:
        fields: dict[str, JsonValue] = {name: None if item is None else packed(item) for name, item in value.items()}
        return fields if [*value] == sorted(value) else {**fields, _ORDER: [*value]}
    if isinstance(value, list):
        return [packed(item) for item in value]
    return value if isinstance(value, int) and abs(value) <= INTEGER_MAX else {_TEXT: json.dumps(value)}


def packed_whole(value: JsonValue) -> JsonValue:
    """Pack the arguments as one text. That may fit an envelope when `packed` adds too many wrappers."""
    return {_TEXT: compact_json(value).decode()}


def compact_json(value: object) -> bytes:
    """JSON in UTF-8, without spaces. Non-ASCII characters are not escaped, except for a lone surrogate."""
    return _COMPACT.encode(value).encode(errors="backslashreplace")


def unpacked(value: JsonValue) -> JsonValue:
    """Stored arguments as the caller gave them."""
    if not isinstance(value, dict):
        return [unpacked(item) for item in value] if isinstance(value, list) else value
    if _TEXT in value:
        return json.loads(str(value[_TEXT]))
    names = cast("list[str]", value.get(_ORDER) or sorted(value))
    return {name: unpacked(item) if type(item := value[name]) in _CONTAINERS else item for name in names}
