"""The backend for `django.tasks`, in Django 6.0 and later."""
# pyright: basic, reportMissingImports=false
# Django has no types of its own, and `django.tasks` only since 6.0.

from __future__ import annotations

from dataclasses import replace

from django.apps import apps
from django.core import checks
from django.db import transaction
from django.tasks.backends.base import BaseTaskBackend
from django.tasks.base import Task, TaskResult
from django.tasks.signals import task_enqueued
from django.utils import timezone

from seapost.adapters._django.routing import project_alias
from seapost.adapters.django import append_many
from seapost.django._task_events import call_of
from seapost.django._task_queues import stored_name
from seapost.django._task_runs import DECLARED, path_of, ready
from seapost.outbox.append import prepare

__all__ = ["SeapostBackend"]


class SeapostBackend(BaseTaskBackend):
    """Stores each task as an event, which `manage.py seapost_worker` delivers to the inbox of its queue."""

    supports_defer = True
    supports_async_task = True
    supports_get_result = False
    supports_priority = False

    def validate_task(self, task: Task) -> None:
        """Django calls this when a task is declared."""
        super().validate_task(task)
        DECLARED.setdefault(path_of(task), task)

    def enqueue(self, task: Task, args: object, kwargs: object) -> TaskResult:
        """Append the task in the open transaction, or else in one of its own. The result's ID is the event's."""
        self.validate_task(task)
        result, due, database = ready(task, args, kwargs), task.run_after, project_alias()
        call = call_of(stored_name(self.alias, task.queue_name), path_of(task), result.args, result.kwargs)
        event = prepare(call, not_before=timezone.make_aware(due) if due and timezone.is_naive(due) else due)
        with transaction.atomic(using=database, savepoint=False):  # pyright: ignore[reportGeneralTypeIssues]
            append_many([event], using=database)
        result = replace(result, id=str(event.event_id))
        task_enqueued.send(type(self), task_result=result)
        return result

    def check(self, **_: object) -> list[checks.CheckMessage]:
        """The app checks everything else when Django starts."""
        error = checks.Error("SeapostBackend needs 'seapost.django' in INSTALLED_APPS.", id="seapost.E006")
        return [] if apps.is_installed("seapost.django") else [error]
