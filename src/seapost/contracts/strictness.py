"""Validation rules for every contract and event, beyond pydantic's strict mode (F12).

Pydantic's strict mode still accepts `"1700000000"` as a datetime, `" 1"` as a decimal, and times without a
time zone. The rules below reject such JSON input. They are applied to the core schema that pydantic builds
for a class, so they also cover nested types, such as a list of optional datetimes.

- An absent optional field is omitted, on input and output; `null` in its place is rejected (REF-02). In a
  partial update, `null` is a cleared field.
- A datetime is an RFC 3339 string with an offset; dates, times, durations and decimals are strings in one format.
- A nested dataclass, typed dict or named tuple is rejected at class definition. A plain pydantic model keeps its
  own, laxer rules, so only events may contain one.
"""

import re
from collections.abc import Callable, Iterator
from typing import Any, Final, TypeAlias, cast

from pydantic import BaseModel, GetJsonSchemaHandler
from pydantic_core import CoreSchema, PydanticCustomError, core_schema

from seapost.contracts.wire_form import adjusted

_Node: TypeAlias = "dict[str, Any]"

_DATE: Final = r"[0-9]{4}-[0-9]{2}-[0-9]{2}"
_TIME: Final = r"[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,6})?"
_ZONE: Final = r"(Z|[+-][0-9]{2}:[0-9]{2})"

_FORMS: Final[dict[str, tuple[str, str]]] = {
    "datetime": (f"{_DATE}T{_TIME}{_ZONE}", "an RFC 3339 time with a zone, such as 2026-03-29T02:30:00Z"),
    "date": (_DATE, "a date, such as 2026-03-29"),
    "time": (f"{_TIME}{_ZONE}?", "a time of day, such as 02:30:00"),
    "timedelta": (r"-?P[0-9YMWDTHS.]+", "an ISO 8601 duration, such as PT30S"),
    "decimal": (r"-?[0-9]+(\.[0-9]+)?(E[+-]?[0-9]+)?", 'a decimal number in a string, such as "19.90"'),
}

_FORMATS: Final = {"datetime": "date-time", "date": "date", "timedelta": "duration"}

_FOREIGN_STRUCTURES: Final = frozenset({"arguments", "call", "dataclass", "named-tuple", "typed-dict"})
_DESCENDED: Final = frozenset(
    {
        "schema",
        "fields",
        "items_schema",
        "values_schema",
        "keys_schema",
        "choices",
        "json_schema",
        "python_schema",
        "lax_schema",
        "strict_schema",
        "steps",
        "definitions",
    }
)


def tighten(schema: CoreSchema) -> CoreSchema:
    """Apply the rules above to the schema of one class."""
    return _tightened(schema, keeps_null=False)


def models_in(schema: CoreSchema) -> set[type[BaseModel]]:
    """The classes in a complete schema, including its own."""
    return {node["cls"] for node in _nodes(schema) if node["type"] == "model"}


def has_union(schema: CoreSchema) -> bool:
    """Whether a complete schema has a union, other than with None."""
    return any(node["type"] in {"union", "tagged-union"} for node in _nodes(schema))


def foreign_structures(schema: CoreSchema, strict: type) -> Iterator[str]:
    """Names of structures in a complete schema that are not derived from `strict`."""
    for node in _nodes(schema):
        kind: str = node["type"]
        if kind in _FOREIGN_STRUCTURES or (kind == "model" and not issubclass(node["cls"], strict)):
            yield getattr(node.get("cls"), "__name__", kind)


def computed_names(schema: CoreSchema) -> set[str]:
    """The JSON names of the computed fields of a complete schema, nested structures included."""
    fields = (field for node in _nodes(schema) for field in node.get("computed_fields", ()))
    return {field.get("alias", field["property_name"]) for field in fields}


def keeps_extra_fields(schema: CoreSchema) -> bool:
    """Whether a model in a complete schema is configured with `extra="allow"`."""
    return any(model.model_config.get("extra") == "allow" for model in models_in(schema))


def is_absent(value: object) -> bool:
    """Whether an optional field is left out of the document."""
    return value is None


def _tightened(part: Any, *, keeps_null: bool) -> Any:  # noqa: ANN401 - core schemas are untyped trees
    if isinstance(part, (list, tuple)):
        parts = cast("list[Any]", part)
        return type(parts)(_tightened(item, keeps_null=keeps_null) for item in parts)
    if not isinstance(part, dict):
        return part
    node = cast("_Node", part)
    if not isinstance(node.get("type"), str):  # the fields of a model, the choices of a tagged union: names to nodes
        return {name: _tightened(item, keeps_null=keeps_null) for name, item in node.items()}
    if node["type"] == "model":  # a plain pydantic model follows the class around it
        keeps_null = bool(getattr(node["cls"], "__event_partial__", keeps_null))
    node = {
        name: _tightened(item, keeps_null=keeps_null) if name in _DESCENDED else item for name, item in node.items()
    }
    if "schema" in node.get("serialization", ()):  # the serializer of a Sequence has its own copy of the item schema
        copy = _tightened(node["serialization"]["schema"], keeps_null=keeps_null)
        node["serialization"] = {**node["serialization"], "schema": copy}
    if node["type"] == "model-field":
        return node if keeps_null else _omittable(node)
    return _single_format(node) if node["type"] in _FORMS else adjusted(node)


def _omittable(field: _Node) -> _Node:
    """Make a field whose default is None reject `null` in JSON input, and omit it from the output when it is None."""
    inner: _Node = field["schema"]
    if inner["type"] != "default" or inner.get("default", ...) is not None or inner["schema"]["type"] != "nullable":
        return field
    nullable = inner["schema"]
    either = core_schema.json_or_python_schema(json_schema=nullable["schema"], python_schema=nullable)
    return {**field, "schema": {**inner, "schema": either}, "serialization_exclude_if": is_absent}


def _single_format(node: _Node) -> CoreSchema:
    """Restrict a scalar that JSON carries as a string to one format."""
    kind: str = node["type"]
    pattern, form = _FORMS[kind]
    matches = re.compile(pattern, re.ASCII).fullmatch

    def check_format(value: object) -> object:
        if isinstance(value, str) and matches(value) is not None:
            return value
        raise PydanticCustomError("spelling", "The value must be {form}", {"form": form})

    if kind == "datetime":
        node = {**node, "tz_constraint": "aware"}
    strict = cast("CoreSchema", node)
    # A validator function returns a Python string, which strict mode would not convert. The format has
    # already been checked, so lax mode cannot accept anything else.
    lax = cast("CoreSchema", {**node, "strict": False})
    published = {"pydantic_js_functions": [_published(kind, pattern)]}
    return core_schema.json_or_python_schema(
        json_schema=core_schema.no_info_before_validator_function(check_format, lax, metadata=published),
        python_schema=strict,
    )


def _published(kind: str, pattern: str) -> Callable[[CoreSchema, GetJsonSchemaHandler], dict[str, Any]]:
    """Express the format in JSON Schema: a string with a pattern, and a standard `format` if there is one."""
    schema: dict[str, Any] = {"type": "string", "pattern": f"^{pattern}$"}
    if kind in _FORMATS:
        schema["format"] = _FORMATS[kind]
    return lambda _schema, _handler: dict(schema)


def _nodes(part: object) -> Iterator[_Node]:
    """Every node of a schema, parents first."""
    if isinstance(part, (list, tuple)):
        for item in cast("list[object]", part):
            yield from _nodes(item)
    if not isinstance(part, dict):
        return
    node = cast("_Node", part)
    is_node = isinstance(node.get("type"), str)
    if is_node:
        yield node
    for name, child in node.items():
        if name in _DESCENDED or not is_node:
            yield from _nodes(child)
