"""Names a task's positional arguments, so that `masked_fields` applies to them."""
# pyright: basic
# Celery and Django have no types of their own.

from __future__ import annotations

from contextlib import suppress
from inspect import signature
from pkgutil import resolve_name

from seapost.django._celery.discovery import apps
from seapost.model.task_names import CELERY_PREFIX


def parameters_of(path: str) -> list[str]:
    """The names of the positional parameters; none if this process cannot find the task."""
    with suppress(Exception):  # an import runs the project's code
        if path.startswith(CELERY_PREFIX):
            name = path.removeprefix(CELERY_PREFIX)
            task = next((one.tasks[name] for one in apps() if name in one.tasks), None) or resolve_name(name)
            function, skipped = task.run, 0
        else:
            from seapost.django._tasks.attempt import declared  # noqa: PLC0415 - it needs Django 6 or the backport

            task = declared(path)
            function, skipped = task.func, int(task.takes_context)
        return [one.name for one in signature(function).parameters.values() if one.kind < one.KEYWORD_ONLY][skipped:]
    return []
