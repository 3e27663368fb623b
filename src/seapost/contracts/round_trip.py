"""The producer's check that a payload reaches a consumer unchanged (APP-03). Errors name the field, never its value."""

from __future__ import annotations

import math
from collections import OrderedDict, deque
from collections.abc import Collection, Mapping
from datetime import datetime, timedelta
from enum import Enum
from typing import TYPE_CHECKING, Any, Final, cast

from pydantic import BaseModel

from seapost.contracts.exactness import ExactComparer
from seapost.contracts.examination import JSONValue, escape, printable
from seapost.model.errors import ContractError

if TYPE_CHECKING:
    from seapost.contracts.events import Event

RULE: Final = "round_trip"

_UNSET: Final = object()
_BINARY: Final = (
    "The bytes are not UTF-8; for binary data give the class "
    'model_config = ConfigDict(ser_json_bytes="base64", val_json_bytes="base64")'
)


def payload_of(event: Event) -> dict[str, JSONValue]:
    """The event as a JSON object; raises `ContractError` with the field that cannot be serialized."""
    try:
        return event.to_json()
    except Exception as error:  # noqa: BLE001 - runs the application's serializers, whose messages may quote a value
        message = f"The value cannot be written as JSON ({type(error).__name__})"
        if isinstance(error, UnicodeDecodeError):
            message = _BINARY
        raise _refusal(message, f"/payload{_unwritable_field(event)}") from None


def check_round_trip(event: Event, reader: type[Event], payload: dict[str, JSONValue], text: bytes) -> None:
    """Decode the canonical text of a payload as a consumer does; raise `ContractError` if any field differs."""
    try:
        read = reader.decode_canonical(payload, text)
    except ContractError as error:
        problem = error.message.removesuffix(f" at {error.pointer!r}")
        raise _refusal(f"A consumer could not read the event: {problem}", f"/payload{error.pointer}") from None
    except Exception as error:  # pydantic passes on whatever a validator raises, except ValueError and AssertionError
        message = f"A validator of {reader.__name__} raised {type(error).__name__} when the event was read back"
        raise _refusal(message, "/payload") from error
    if event.__pydantic_extra__ or not _equal(event.__dict__, read.__dict__):
        _compare(_fields(event), _fields(read), "/payload")
    comparison = _PARTIAL if event.__event_partial__ else _ORDINARY
    if difference := comparison.of_models(event, read):
        raise _refusal(difference[1], f"/payload{difference[0]}")


def _compare(sent: Any, read: Any, pointer: str) -> None:  # noqa: ANN401 - the values of any field
    """Raise for the innermost value that differs."""
    if _equal(sent, read):
        return
    ours, theirs = _members(sent), _members(read)
    if ours is not None and theirs is not None and type(sent) is type(read):
        if isinstance(sent, OrderedDict) and ours == theirs:
            raise _refusal("A consumer would get these keys sorted; use a list of pairs", pointer)
        for name, value in ours.items():
            child = f"{pointer}/{escape(name)}"
            _compare(value, theirs.pop(_matching(name, theirs), _UNSET), child)
        if not theirs:
            return
    elif isinstance(sent, (set, frozenset)) and isinstance(read, (set, frozenset)):
        left, right = cast("set[object]", sent - read), cast("set[object]", read - sent)
        if len(left) == len(right) and all(_matching(item, right) is not _UNSET for item in left):
            return
    raise _refusal(_difference(cast("object", sent), cast("object", read)), pointer)


def _difference(sent: object, read: object) -> str:
    if read is _UNSET:
        return "A consumer would not receive this field or key"
    if isinstance(sent, float) and not math.isfinite(sent):
        return f"JSON has no {'NaN' if math.isnan(sent) else 'infinity'}; use a finite number or None"
    if type(sent) is not type(read):
        return f"A consumer would read this {type(sent).__name__} back as {type(read).__name__}"
    return "A consumer would read another value back; check the field's validators, serializers and `exclude`"


def _equal(sent: object, read: object) -> bool:
    try:
        if isinstance(sent, datetime) and isinstance(read, datetime):
            return sent - read == timedelta(0)  # across zones, `==` is false in the hour of a clock change (PEP 495)
        return bool(sent == read)
    except TypeError, ValueError, ArithmeticError:
        return False


def _matching(item: object, candidates: Collection[object]) -> object:
    """Find the key or set item among `candidates` that `_compare` should compare with `item`."""
    if item in candidates:
        return item
    for candidate in candidates:
        try:
            _compare(item, candidate, "")
        except ContractError:
            continue
        return candidate
    return _UNSET


_ORDINARY: Final = ExactComparer(_matching, partial=False)
_PARTIAL: Final = ExactComparer(_matching, partial=True)


def _members(value: object) -> dict[object, object] | None:
    """The components of a value that is compared component by component."""
    if isinstance(value, BaseModel):
        return _fields(value)
    if isinstance(value, Mapping):
        return dict(cast("Mapping[object, object]", value))
    if isinstance(value, (list, tuple, deque)):
        return dict(enumerate(cast("list[object]", value)))
    if type(value).__eq__ is object.__eq__ and not isinstance(value, (Enum, type)):  # compares by identity only
        state = value.__getstate__()
        return None if state is None else _members(state)
    return None


def _fields(model: BaseModel) -> dict[object, object]:
    """Values by JSON field name. Private attributes and cached properties are local to a process and left out."""
    declared = type(model).model_fields
    values = {**model.__dict__, **(model.__pydantic_extra__ or {})}
    fields: dict[object, object] = {name: values.get(name) for name in model.__pydantic_fields_set__ - declared.keys()}
    for name, field in declared.items():
        written = field.serialization_alias or name
        fields[f"{written} ({name})" if written in fields else written] = values.get(name, _UNSET)
    return fields


def _unwritable_field(model: BaseModel) -> str:
    """The pointer of the first field that cannot be serialized by itself; empty when the model's serializer fails."""
    kind = type(model)
    if not _is_writable(model, set()):
        return ""
    for name in (*kind.model_fields, *kind.model_computed_fields):
        if not _is_writable(model, {name}):
            value, field = model.__dict__.get(name), kind.model_fields.get(name)
            child = escape((field and field.serialization_alias) or name)
            return f"/{child}{_unwritable_field(value) if isinstance(value, BaseModel) else ''}"
    return ""


def _is_writable(model: BaseModel, names: set[str]) -> bool:
    try:
        model.model_dump(mode="json", include=names, warnings=False)
    except Exception:  # noqa: BLE001 - runs the application's serializers
        return False
    return True


def _refusal(message: str, pointer: str) -> ContractError:
    return ContractError(message, pointer=printable(pointer), rule=RULE)
