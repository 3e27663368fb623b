"""Finds what `==` overlooks between an event and its decoded copy: another type, or a field that is no longer set.

Only fields whose annotation allows such a difference are visited, so most events cost nothing.
"""

from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from datetime import date, datetime
from enum import Enum
from functools import lru_cache
from operator import attrgetter, is_
from types import NoneType, UnionType
from typing import Annotated, Any, Final, ForwardRef, Literal, TypeAlias, TypeVar, Union, cast, get_args, get_origin
from uuid import UUID

from pydantic import BaseModel, JsonValue, Secret

from seapost.contracts.examination import escape

Difference: TypeAlias = tuple[str, str]
"""A JSON pointer, and what a consumer would get there."""
Matching: TypeAlias = Callable[[object, Collection[object]], object]
_Types: TypeAlias = frozenset[object]

_SCALARS: Final = frozenset({str, int, float, bool})
_NUMBERS: Final = frozenset({int, float})
_DISTINCT: Final = frozenset({str, int, float, UUID, date, datetime, list, tuple, dict})
"""No value of one of these equals a value of another, except for numbers."""


class ExactComparer:
    """Compares values that are already known to be equal.

    Args:
        matching: finds the counterpart of a key or set item that has another hash.
        partial: also compare which fields are set.
    """

    def __init__(self, matching: Matching, *, partial: bool) -> None:
        self._matching = matching
        self._partial = partial

    def of_models(self, sent: BaseModel, read: BaseModel) -> Difference | None:
        """The first difference inside two models."""
        kind = type(read)
        if self._partial and (names := sent.__pydantic_fields_set__ ^ read.__pydantic_fields_set__):
            is_ordinary_part = not getattr(kind, "__event_partial__", True)
            advice = f"declare {kind.__name__} with partial=True" if is_ordinary_part else "check its `exclude`"
            return _field_name(kind, min(names)), f"A consumer could not tell whether this field was set; {advice}"
        ours, theirs = sent.__dict__, read.__dict__
        for name, branches in _doubtful_fields(kind, self._partial):
            one, other = ours.get(name), theirs.get(name)
            if one is not other and (found := self._of_values(one, other, branches)):
                return _field_name(kind, name) + found[0], found[1]
        extra = read.__pydantic_extra__
        return self._of_values(sent.__pydantic_extra__, extra, frozenset()) if extra else None

    def _of_values(self, sent: Any, read: Any, branches: _Types) -> Difference | None:  # noqa: ANN401 - any field
        kind, theirs = type(cast("object", sent)), type(cast("object", read))
        if kind is not theirs:
            if _is_another_value(sent, read, branches):
                return "", (
                    f"A consumer would read this {kind.__name__} back as {theirs.__name__}, because JSON does not "
                    "tell them apart; use distinct values, or a field for each type"
                )
        elif kind in _SCALARS:
            return None
        if _is_model(kind) and _is_model(theirs):
            return self.of_models(sent, read)
        if kind in {list, tuple} and not self._partial and _have_identical_fields(sent, read):
            return None
        for name, one, other in self._pairs(sent, read):
            if one is not other and (found := self._of_values(one, other, branches)):
                return ("" if name is None else f"/{escape(name)}") + found[0], found[1]
        return None

    def _pairs(self, sent: Any, read: Any) -> Iterable[tuple[object, object, object]]:  # noqa: ANN401 - any field
        """The components of two containers, each with its key or index; None if it has no pointer of its own."""
        if _both(sent, read, (list, tuple, deque)):
            return zip(range(len(sent)), sent, read, strict=False)
        if _both(sent, read, (set, frozenset)):
            return self._counterparts(sent, read)
        if _both(sent, read, (Mapping,)):
            keys = self._counterparts(sent, read)
            return [*keys, *((key, sent[key], read[other]) for _, key, other in keys)]
        if _both(sent, read, (Secret,)):
            return [(None, sent.get_secret_value(), read.get_secret_value())]
        return ()

    def _counterparts(self, sent: Iterable[object], read: Iterable[object]) -> list[tuple[None, object, object]]:
        theirs = {item: item for item in read}
        matches = ((item, item if item in theirs else self._matching(item, theirs)) for item in sent)
        return [(None, item, theirs[match]) for item, match in matches if match in theirs]


@lru_cache(maxsize=4_096)
def _is_model(kind: type) -> bool:
    return issubclass(kind, BaseModel)  # slow, because of its metaclass


def _have_identical_fields(sent: Sequence[object], read: Sequence[object]) -> bool:
    """A shortcut for rows of one class whose doubtful fields hold the same objects, such as enum members."""
    kinds = {*map(type, sent), *map(type, read)}
    if len(kinds) != 1 or not _is_model(kind := kinds.pop()):
        return False
    model = cast("type[BaseModel]", kind)
    columns = (attrgetter(name) for name, _ in _doubtful_fields(model, False))  # noqa: FBT003
    is_closed = model.model_config.get("extra") != "allow"
    return is_closed and all(all(map(is_, map(column, sent), map(column, read), strict=False)) for column in columns)


def _both(sent: object, read: object, kinds: tuple[type, ...]) -> bool:
    return isinstance(sent, kinds) and isinstance(read, kinds)


def _is_another_value(sent: object, read: object, branches: _Types) -> bool:
    """Whether equal values of two types mean different things.

    They do if the class offers the sent type as one of several. Otherwise the consumer gets the type that the class
    promises: a `str` for a subclass of it, a `float` for the default `0`. JSON has one type for `1` and `1.0`. An enum
    member and its plain value mean the same, as in `Status | str`, but members of two enums do not.
    """
    if type(sent) in _NUMBERS and type(read) in _NUMBERS:
        return False
    if isinstance(sent, Enum) or isinstance(read, Enum):
        return isinstance(sent, Enum) and isinstance(read, Enum)
    return type(sent) in branches


def _field_name(model: type[BaseModel], name: str) -> str:
    field = model.model_fields.get(name)
    return "" if model.__pydantic_root_model__ else f"/{escape((field and field.serialization_alias) or name)}"


@lru_cache(maxsize=4_096)
def _doubtful_fields(model: type[BaseModel], partial: bool) -> tuple[tuple[str, _Types], ...]:  # noqa: FBT001 - a cache key
    """The fields to visit, each with the types that its unions choose between."""
    return tuple(
        (name, frozenset(kind for part in _parts(field.annotation, set()) for kind in _branches(part)))
        for name, field in model.model_fields.items()
        if _is_doubtful(field.annotation, set(), partial=partial)
    )


def _is_doubtful(annotation: object, seen: set[type], *, partial: bool) -> bool:
    for part in _parts(annotation, set()):
        if _branches(part) or isinstance(part, (Enum, ForwardRef, str)):
            return True
        if not isinstance(part, type):
            continue
        if issubclass(part, Enum):
            return True
        if issubclass(part, BaseModel) and part not in seen:
            seen.add(part)
            if partial or part.model_config.get("extra") == "allow":
                return True
            fields = part.model_fields.values()
            if any(_is_doubtful(field.annotation, seen, partial=partial) for field in fields):
                return True
    return False


def _parts(annotation: object, seen: set[int]) -> Iterator[object]:
    """An annotation and all that it is made of, without the fields of models."""
    if annotation is JsonValue or id(annotation) in seen:
        return
    seen.add(id(annotation))
    yield annotation
    arguments = get_args(annotation)
    if get_origin(annotation) is Literal:
        arguments = tuple(value for value in arguments if isinstance(value, Enum))
    for part in _meanings(annotation) or arguments:
        yield from _parts(part, seen)


def _meanings(annotation: object) -> tuple[object, ...]:
    """What an alias, a type variable or `Annotated` stands for; empty for anything else."""
    if get_origin(annotation) is Annotated:
        return get_args(annotation)[:1]
    if isinstance(annotation, TypeVar):
        return annotation.__constraints__ or (annotation.__bound__,)
    for name in ("__value__", "__supertype__"):  # of a `type` statement and of `NewType`
        if hasattr(annotation, name):
            return (getattr(annotation, name), *get_args(annotation))
    return ()


def _branches(annotation: object) -> set[object]:
    """The types that a union or `Literal` chooses between; empty unless two of them may have equal values."""
    kinds = set(_choices(annotation, set())) - {NoneType}
    return kinds if len(kinds) > 1 and not all(map(_is_distinct, kinds)) else set()


def _is_distinct(kind: object) -> bool:
    if isinstance(kind, type) and issubclass(kind, BaseModel):
        return kind.__eq__ is BaseModel.__eq__ and kind.__pydantic_generic_metadata__["origin"] is None
    return kind in _DISTINCT


def _choices(annotation: object, seen: set[int]) -> Iterator[object]:
    origin = get_origin(annotation)
    if origin is Literal:
        yield from (type(value) for value in cast("tuple[object, ...]", get_args(annotation)))
    elif annotation is JsonValue:
        yield Any
    elif parts := (get_args(annotation) if origin in {Union, UnionType} else _meanings(annotation)):
        for part in parts:
            if id(part) not in seen:
                yield from _choices(part, seen | {id(part)})
    else:
        yield origin or annotation
