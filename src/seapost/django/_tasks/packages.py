"""`django.tasks` and its backport `django_tasks`: the same interface, with classes and signals of their own."""
# pyright: basic
# Django has no types of its own.

import re
import sys
from dataclasses import dataclass
from functools import cache
from importlib import import_module
from importlib.util import find_spec
from typing import Any, Final, TypeAlias

from django.core.exceptions import ImproperlyConfigured

Task: TypeAlias = Any
TaskResult: TypeAlias = Any

_BACKPORT: Final = "django_tasks"


@dataclass(frozen=True, slots=True)
class Missing:
    """Stands for a return value that could not be stored."""

    reason: str


class Package:
    """The modules and the result class of either `django.tasks` or `django_tasks`."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.backends = import_module(name).task_backends
        self.backend_class: Any = import_module(f"{name}.backends.base").BaseTaskBackend
        self.base: Any = import_module(f"{name}.base")
        self.exceptions = import_module(f"{name}.exceptions")
        self.signals = import_module(f"{name}.signals")

        class Result(self.base.TaskResult):
            __qualname__ = "Result"

            @property
            def return_value(self) -> object:
                if isinstance(value := super().return_value, Missing):
                    message = f"The task succeeded, but its return value was not stored: {value.reason}."
                    raise ValueError(message)  # noqa: TRY004 - as Django does for a task without a value
                return value

        self.result_class: Any = Result


@cache
def _backport() -> Package | None:
    version = import_module(_BACKPORT).__version__ if find_spec(_BACKPORT) else ""
    return Package(_BACKPORT) if [*map(int, re.findall(r"\d+", version))] >= [0, 12] else None


if (_found := Package("django.tasks") if find_spec("django.tasks") else _backport()) is None:
    raise ImproperlyConfigured("SeapostBackend needs Django 6.0 or later, or the package django-tasks 0.12 or later.")
DEFAULT: Final = _found
Result: Final = DEFAULT.result_class  # pickle finds it here; the backport's tasks cannot be pickled


def in_use() -> list[Package]:
    """The packages that can have declared a task."""
    return [DEFAULT, backport] if _BACKPORT in sys.modules and (backport := _backport()) else [DEFAULT]


def package_of(task: Task) -> Package:
    """The package that has declared the task."""
    other = in_use()[-1]
    return other if isinstance(task, other.base.Task) else DEFAULT


def path_of(task: Task) -> str:
    """The name by which a worker finds the task."""
    return f"{task.func.__module__}:{task.func.__qualname__}"
