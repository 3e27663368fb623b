"""The task that both backends of Django's tasks run."""

from importlib import import_module
from importlib.util import find_spec

from benchmarks.handlers.django_app.models import store


@import_module("django.tasks" if find_spec("django.tasks") else "django_tasks").task
def write(number: int, filler: str) -> None:
    """Write one row."""
    store(number, filler)
