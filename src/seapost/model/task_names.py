"""How the events of `django.tasks` are named.

A queue's tasks share one event type, so that a new task needs no route. The task's name is the aggregate kind, which
lists have at hand and may show without the permission to read payloads.
"""

from __future__ import annotations

from typing import Final

TYPE_PREFIX: Final = "django.tasks."
DESTINATION_PREFIX: Final = "tasks-"


def task_name(event_type: str | None, key: str | None) -> str | None:
    """The name of the task, if the event is one. `key` is the aggregate kind, or kind/ID."""
    return key.partition("/")[0] if key and (event_type or "").startswith(TYPE_PREFIX) else None
