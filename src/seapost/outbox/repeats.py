"""Describes an event's fields to `seapost.outbox_ingest_v2`, which compares it with one of another release."""

from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from functools import lru_cache
from typing import Final, cast, get_args

import orjson
from pydantic import BaseModel, RootModel
from pydantic.fields import FieldInfo
from pydantic_core import to_jsonable_python

from seapost.contracts.events import Event
from seapost.contracts.strictness import has_union, models_in

_EMPTY: Final = (list, tuple, dict, set, frozenset)


def fields_of(event: Event) -> str | None:
    """The argument `p_fields`. A closed class has none, because its fields never change within a version."""
    if event.__event_closed__:
        return None
    return orjson.dumps(_described(event, type(event))).decode()


def _described(value: object, event: type[Event], annotation: object = None) -> dict[str, object]:
    description: dict[str, object] = {}
    members: Iterable[tuple[object, object, object]] = ()
    if value is None or isinstance(value, (str, int, float)):
        return description
    if isinstance(value, Mapping):
        members = ((key, one, annotation) for key, one in cast("Mapping[object, object]", value).items())
    elif isinstance(value, (list, tuple, deque)):
        members = ((index, one, annotation) for index, one in enumerate(cast("Iterable[object]", value)))
    elif isinstance(value, RootModel):
        root = cast("RootModel[object]", value)
        return _described(root.root, event, type(root).model_fields["root"].annotation)
    elif isinstance(value, BaseModel):
        kind = type(value)
        fields = {name: field for name, field in kind.model_fields.items() if not field.exclude}
        written = {name: field.serialization_alias or name for name, field in fields.items()}
        computed = [field.alias or name for name, field in kind.model_computed_fields.items()]
        defaulted = [written[name] for name in fields if _has_default(value, name, fields[name])]
        telling = _telling_names(value, annotation)
        omittable = computed if event.__event_partial__ else defaulted + computed
        description["defaulted"] = [name for name in omittable if name not in telling]
        if kind.model_config.get("extra") != "allow" and not kind.__pydantic_decorators__.model_serializers:
            description["declared"] = [*written.values(), *_rival_names(event)]
        members = ((written[name], value.__dict__.get(name), field.annotation) for name, field in fields.items())
    described = ((key, _described(member, event, hint)) for key, member, hint in members)
    if inner := {str(to_jsonable_python(key, serialize_unknown=True)): one for key, one in described if one}:
        description["in"] = inner
    return description


def _telling_names(value: BaseModel, annotation: object) -> set[str]:
    """The fields without which the value would be a valid one of another class in its union."""
    telling = set[str]()
    for rival in set(_models_of(annotation, set())) - {type(value)}:
        document = value.model_dump(mode="json", by_alias=True)
        names = {field.serialization_alias or name for name, field in rival.model_fields.items()}
        with suppress(ValueError):
            rival.model_validate_json(orjson.dumps({name: document[name] for name in names & document.keys()}))
            telling |= document.keys() - names
    return telling


def _models_of(annotation: object, seen: set[int]) -> Iterator[type[BaseModel]]:
    """The classes in an annotation, also in its containers and type aliases, which may be recursive."""
    if isinstance(annotation, type(BaseModel)):
        yield annotation
    elif id(annotation) not in seen:
        seen.add(id(annotation))
        for part in (*get_args(annotation), getattr(annotation, "__value__", None)):
            yield from _models_of(part, seen)


@lru_cache(maxsize=1_024)
def _rival_names(event: type[Event]) -> set[str]:
    """Names that do not show a removed field, because the stored value may be of another branch of a union."""
    schema = event.__pydantic_core_schema__
    models = models_in(schema) if has_union(schema) else ()
    return {field.serialization_alias or name for model in models for name, field in model.model_fields.items()}


def _has_default(model: BaseModel, name: str, field: FieldInfo) -> bool:
    if name not in model.__pydantic_fields_set__:
        return True
    value = model.__dict__.get(name)
    if field.default_factory in _EMPTY:
        return isinstance(value, _EMPTY) and not value
    return isinstance(value, bool) == isinstance(field.default, bool) and (value == field.default) is True
