"""Adjusts pydantic's core schema for the field types that do not survive a serialization round trip."""

import json
from collections.abc import Callable, Generator, Iterable, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from datetime import datetime, timedelta
from numbers import Number
from typing import Any, Final, TypeAlias, cast, get_origin
from uuid import UUID

from pydantic import BaseModel, Secret, SecretBytes, SecretStr
from pydantic_core import core_schema

Node: TypeAlias = "dict[str, Any]"

_LOSSLESS: Final = ContextVar("seapost_lossless", default=False)


@contextmanager
def lossless() -> Generator[None]:
    """Inside the block a secret is serialized as its value and a `Json` field as text; outside, as pydantic does."""
    token = _LOSSLESS.set(True)
    try:
        yield
    finally:
        _LOSSLESS.reset(token)


def adjusted(node: Node) -> Node:
    """Adjust one schema node, after its children. An application's own serializer is never replaced."""
    kind, serialization = node["type"], node.get("serialization")
    if kind == "model-fields":
        return {**node, "fields": _reading_written_names(node["fields"])}
    if _is_sequence(node):
        return _as_list(node)
    if kind == "default" and type(node.get("default")) is tuple and _is_read_as_list(node["schema"]):
        return {**node, "default": list(node["default"])}
    if serialization is None and kind in {"set", "frozenset", "json"}:
        write = _write_json if kind == "json" else _write_set
        return {**node, "serialization": core_schema.wrap_serializer_function_ser_schema(write, when_used="json")}
    if serialization is not None and getattr(serialization.get("function"), "__module__", None) == Secret.__module__:
        return {**node, "serialization": {**serialization, "function": _revealing(serialization["function"])}}
    return node


def _reading_written_names(fields: dict[str, Node]) -> dict[str, Node]:
    """Accept each field's serialization alias on input too, unless a field already uses that name for input."""
    paths = {name: _paths(field.get("validation_alias", name)) for name, field in fields.items()}
    taken = {path[0] for choices in paths.values() for path in choices}
    result = dict(fields)
    for name, field in fields.items():
        written = field.get("serialization_alias", name)
        if written not in taken:
            result[name] = {**field, "validation_alias": [[written], *paths[name]]}
    return result


def _paths(alias: str | list[Any]) -> list[list[str | int]]:
    """A validation alias is a name, a path or a list of paths."""
    if isinstance(alias, str):
        return [[alias]]
    return alias if isinstance(alias[0], list) else [alias]


def _is_sequence(node: Node) -> bool:
    if node["type"] != "json-or-python" or node["python_schema"]["type"] != "chain":
        return False
    required = node["python_schema"]["steps"][0].get("cls")
    return (get_origin(required) or required) is Sequence


def _as_list(node: Node) -> Node:
    """A consumer reads a `Sequence` field as a list, so the producer's instance holds a list too."""
    return {**node, "python_schema": core_schema.no_info_after_validator_function(list, node["python_schema"])}


def _is_read_as_list(node: Node) -> bool:
    if node["type"] in {"nullable", "function-after"}:
        return _is_read_as_list(node["schema"])
    return node.get("json_schema", node)["type"] == "list"


def _revealing(mask: Callable[..., object]) -> Callable[..., object]:
    def write(value: object, *arguments: object) -> object:
        if _LOSSLESS.get() and isinstance(value, (Secret, SecretStr, SecretBytes)):
            return cast("Secret[object]", value).get_secret_value()
        return mask(value, *arguments)

    return write


def _write_json(value: object, write: Callable[[object], object]) -> object:
    written = write(value)
    return json.dumps(written, sort_keys=True, separators=(",", ":")) if _LOSSLESS.get() else written


def _write_set(value: Iterable[object], write: Callable[[object], list[object]]) -> list[object]:
    """Python salts the hash of a string, so another process would repeat an append with the items in another order.

    A set whose order is the same in every process keeps it: stored envelopes and their digests have that order.
    """
    written = write(value)
    if not isinstance(value, (set, frozenset)) or all(map(_has_stable_hash, value)):
        return written
    return sorted(written, key=json.dumps)


def _has_stable_hash(item: object) -> bool:
    if isinstance(item, BaseModel):
        return all(_has_stable_hash(value) for _, value in item)
    if isinstance(item, (tuple, frozenset)):
        return all(map(_has_stable_hash, cast("Iterable[object]", item)))
    return isinstance(item, (Number, UUID, datetime, timedelta))
