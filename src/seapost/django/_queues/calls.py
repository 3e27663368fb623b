"""A call of a task, as an event."""

from __future__ import annotations

import json
import re
from functools import cache
from typing import Any, cast

from pydantic import JsonValue

from seapost.contracts.events import Event
from seapost.contracts.task_arguments import packed, unpacked
from seapost.model.task_names import CELERY_PREFIX, TYPE_PREFIX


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
    positional, named = map(packed, json.loads(json.dumps([args, kwargs])))
    return _task_event(queue, task)(task=task, args=positional, kwargs=named)
