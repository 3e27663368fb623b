"""The model, and the handler body that both systems run."""
# pyright: basic
# Django has no types of its own.

from multiprocessing import get_context
from typing import ClassVar

from django.db import models

from benchmarks.handlers.workloads import Work

_progress, _lock = Work().progress, get_context("fork").Lock()  # Celery forks its workers


class Effect(models.Model):  # noqa: DJ008 - never displayed
    """The row of one event."""

    number = models.IntegerField(primary_key=True)
    filler = models.TextField()
    objects: ClassVar[models.Manager]

    class Meta:
        """The benchmark creates the table."""

        managed = False
        db_table = "effect"


def store(number: int, filler: str) -> None:
    """Handle one event, in any thread."""
    _progress.note_call()
    Effect.objects.update_or_create(number=number, defaults={"filler": filler})
    with _lock:
        _progress.note_return()
