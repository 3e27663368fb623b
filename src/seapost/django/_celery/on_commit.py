"""Makes `delay_on_commit` store its task in the transaction, as `delay` does. Importing it changes Celery's class.

A commit callback is lost in a crash, and Django skips it if an earlier one raises.
"""
# pyright: basic
# Celery and Django have no types of their own.

from collections.abc import Callable
from functools import wraps
from typing import Any

from celery.contrib.django.task import DjangoTask
from django.db import DEFAULT_DB_ALIAS, connection

from seapost.adapters._django.routing import project_alias
from seapost.django._celery.discovery import has_relay, has_transport, takes_lock
from seapost.django._queues.entries import task_entries


def _commits_with_caller(task: Any) -> bool:  # noqa: ANN401 - Celery's
    """Whether `delay` does nothing that outlasts a rollback of the transaction for which the callback would wait."""
    app = task.app
    is_stored = (has_transport(app) or has_relay(app)) and not app.conf.task_always_eager and any(task_entries())
    return is_stored and project_alias() == DEFAULT_DB_ALIAS and not takes_lock(task)


def _at_once(name: str, on_commit: Callable[..., None]) -> Callable[..., None]:
    @wraps(on_commit)
    def send(task: DjangoTask, /, *args: object, **kwargs: object) -> None:
        if _commits_with_caller(task) and not connection.needs_rollback:  # a doomed transaction takes no statement
            getattr(task, name)(*args, **kwargs)
        else:
            on_commit(task, *args, **kwargs)

    return send


DjangoTask.delay_on_commit = _at_once("delay", DjangoTask.delay_on_commit)
DjangoTask.apply_async_on_commit = _at_once("apply_async", DjangoTask.apply_async_on_commit)
