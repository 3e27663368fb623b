"""A call of a task, as an event."""

from __future__ import annotations

import json
import re
from functools import cache
from typing import Any, Final, cast

from pydantic import JsonValue

from seapost.contracts.events import Event
from seapost.contracts.examination import INTEGER_MAX
from seapost.model.task_names import TYPE_PREFIX

CELERY_PREFIX: Final = "celery:"
"""Begins the path of one of Celery's tasks, whose message is in `kwargs`."""
_TEXT: Final = "$json"
_ORDER: Final = "$order"
_UNSTORABLE: Final = re.compile(r"[\x00\ud800-\udfff]")


class TaskCall(Event):
    """The function, as `module:name`, and its arguments."""

    task: str
    args: JsonValue
    kwargs: JsonValue

    def arguments(self) -> tuple[list[Any], dict[str, Any]]:
        """What `json.loads(json.dumps(...))` makes of the caller's arguments."""
        return cast("list[Any]", unpacked(self.args)), cast("dict[str, Any]", unpacked(self.kwargs))


def name_of(text: str) -> str:
    """The text in the alphabet of Seapost's names."""
    return re.sub(r"^(?![a-z])", "x", re.sub(r"[^a-z0-9_.-]", "_", text.lower()))


def stored_name(alias: str, queue: str) -> str:
    """What stands for a queue in its event type and destination."""
    return name_of(queue if alias == "default" else f"{alias}-{queue}")


@cache
def queue_event(queue: str) -> type[TaskCall]:
    """The event class that is routed for a queue."""

    class QueuedCall(TaskCall, type=f"{TYPE_PREFIX}{queue}@1"):
        """A call in one queue."""

    return QueuedCall


@cache
def _task_event(queue: str, task: str) -> type[TaskCall]:
    event = cast("type[TaskCall]", type("QueuedCall", (queue_event(queue),), {"__module__": __name__}))
    event.aggregate_kind = name_of(task.removeprefix(CELERY_PREFIX).replace(":", "."))
    return event


def call_of(queue: str, task: str, args: list[Any], kwargs: dict[str, Any]) -> TaskCall:
    """The event of one call."""
    positional, named = map(_packed, json.loads(json.dumps([args, kwargs])))
    return _task_event(queue, task)(task=task, args=positional, kwargs=named)


def _packed(value: JsonValue) -> JsonValue:
    """Canonical JSON would sort keys, turn 1.0 into 1 and refuse a 64-bit ID. Fields stay fields, to be masked."""
    match value:
        case list():
            return [_packed(item) for item in value]
        case dict() if not {_TEXT, _ORDER} & value.keys():
            order: dict[str, JsonValue] = {} if list(value) == sorted(value) else {_ORDER: [*value]}
            return {name: _packed(item) for name, item in value.items()} | order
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
