"""Compares JSON Schemas to check whether two classes of one event version can read each other's payloads.

Producers and consumers are deployed in either order, so a change must be compatible in both directions: widening a type
breaks old consumers, and narrowing it breaks stored events.
"""

import json
from collections.abc import Iterator
from typing import Any, Final, TypeAlias, cast, override

from pydantic.json_schema import GenerateJsonSchema
from pydantic_core import core_schema

from seapost.contracts.events import Event
from seapost.contracts.examination import escape

Schema: TypeAlias = dict[str, Any]
Problem: TypeAlias = tuple[str, str]
"""The JSON pointer of a field, with `*` for any item, and what changed."""

_CLOSED: Final = "x-closed"
_SUBSCHEMAS: Final = ("items", "additionalProperties", "propertyNames", "contentSchema")
_CONSTRAINTS: Final = (
    *("type", "format", "pattern", "enum", "const", "multipleOf", "uniqueItems"),
    *("minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "ge", "gt", "le", "lt"),
    *("minLength", "maxLength", "minItems", "maxItems", "minProperties", "maxProperties"),
)


class _Generator(GenerateJsonSchema):
    @override
    def default_schema(self, schema: core_schema.WithDefaultSchema) -> Schema:
        """Leave defaults out: they can be secrets, or differ between processes."""
        return self.generate_inner(schema["schema"])

    @override
    def handle_invalid_for_json_schema(self, schema: object, error_info: str) -> Schema:
        """A type without a JSON Schema cannot be compared, but must not prevent routing."""
        return {}


def payload_schema(event: type[Event]) -> Schema | None:
    """The schema to record for later comparisons, or None if pydantic cannot generate one."""
    try:
        schema = event.model_json_schema(schema_generator=_Generator)
    except Exception:  # noqa: BLE001 - runs the application's schema hooks; the plan lists the event as unchecked
        return None
    return json.loads(json.dumps({**schema, _CLOSED: event.__event_closed__}, default=str))


def incompatibilities(old: Schema, new: Schema, *, renames: bool = True) -> list[Problem]:
    """The breaking differences between two results of `payload_schema`.

    Args:
        renames: also report an optional field that disappears while another appears. Both sides could read such
            payloads, but would silently lose the value.
    """
    return list(_Comparison(old, new, renames=renames).compare(old, new, ""))


class _Comparison:
    def __init__(self, old: Schema, new: Schema, *, renames: bool) -> None:
        self._old, self._new, self._renames = old, new, renames
        self._seen: set[tuple[str, str]] = set()

    def compare(self, old: Schema, new: Schema, pointer: str) -> Iterator[Problem]:
        if "$ref" in old and "$ref" in new:
            yield from _constraints(old, new, pointer)
            if (old["$ref"], new["$ref"]) in self._seen:
                return
            self._seen.add((old["$ref"], new["$ref"]))
        old, new = _resolved(old, self._old), _resolved(new, self._new)
        if _branches(old) or _branches(new):
            yield from self._union(_branches(old) or [old], _branches(new) or [new], pointer)
            if not (_branches(old) and _branches(new)):
                return
        yield from _constraints(old, new, pointer)
        if old.get("type") != new.get("type"):
            return
        yield from self._fields(old, new, pointer)
        before, after = _parts(old), _parts(new)
        for name in sorted(before.keys() | after.keys()):
            yield from self.compare(before.get(name, {}), after.get(name, {}), f"{pointer}/*")

    def _union(self, old: list[Schema], new: list[Schema], pointer: str) -> Iterator[Problem]:
        if len(old) != len(new):
            yield pointer, f"the number of allowed types changed from {len(old)} to {len(new)}"
            return
        unmatched: list[Schema] = []
        remaining = list(new)
        for branch in old:
            match = next((other for other in remaining if self._matches(branch, other)), None)
            if match is None:
                unmatched.append(branch)
            else:
                remaining.remove(match)
        for before, after in zip(unmatched, remaining, strict=True):
            yield from self.compare(before, after, pointer)

    def _matches(self, old: Schema, new: Schema) -> bool:
        seen = set(self._seen)
        if next(self.compare(old, new, ""), None) is None:
            return True
        self._seen = seen  # these differences are not reported yet
        return False

    def _fields(self, old: Schema, new: Schema, pointer: str) -> Iterator[Problem]:
        before: Schema = old.get("properties", {})
        after: Schema = new.get("properties", {})
        added = sorted(after.keys() - before.keys())
        for name in sorted(before.keys() | after.keys()):
            child_pointer = f"{pointer}/{escape(name)}"
            was_required, is_required = name in old.get("required", ()), name in new.get("required", ())
            verb, unaware = ("added", self._old) if name in added else ("removed", self._new)
            if name in before and name in after:
                if was_required != is_required:
                    yield child_pointer, f"the field became {'required' if is_required else 'optional'}"
                yield from self.compare(before[name], after[name], child_pointer)
            elif was_required or is_required:
                yield child_pointer, f"a required field was {verb}"
            elif unaware[_CLOSED]:
                yield child_pointer, f"a field of a closed event was {verb}"
            elif self._renames and added and name in before:
                yield child_pointer, f"the field may have been renamed to {' or '.join(added)}"


def _constraints(old: Schema, new: Schema, pointer: str) -> Iterator[Problem]:
    for keyword in _CONSTRAINTS:
        before, after = _shown(old.get(keyword)), _shown(new.get(keyword))
        if before != after:
            yield pointer, f"{keyword} changed from {before} to {after}"
            return


def _shown(value: object) -> str:
    return json.dumps(sorted(cast("list[object]", value), key=repr) if isinstance(value, list) else value)


def _resolved(schema: Schema, root: Schema) -> Schema:
    return {**root.get("$defs", {}).get(schema.get("$ref", "").rpartition("/")[2], {}), **schema}


def _branches(schema: Schema) -> list[Schema]:
    return schema.get("anyOf") or schema.get("oneOf") or []


def _parts(schema: Schema) -> dict[str, Schema]:
    """The schemas of a container's items and keys."""
    parts = {name: schema[name] for name in _SUBSCHEMAS if isinstance(schema.get(name), dict)}
    parts |= {f"item {index}": item for index, item in enumerate(schema.get("prefixItems", ()))}
    return parts | {f"keys {pattern}": item for pattern, item in schema.get("patternProperties", {}).items()}
