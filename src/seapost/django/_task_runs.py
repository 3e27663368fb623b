"""One attempt at a task, with Django's context and signals."""
# pyright: basic, reportMissingImports=false
# Django has no types of its own, and `django.tasks` only since 6.0.

from __future__ import annotations

import os
import socket
from dataclasses import dataclass, replace
from functools import partial
from pkgutil import resolve_name
from traceback import format_exc
from typing import Any, Final

from django.conf import settings
from django.db import transaction
from django.tasks.base import Task, TaskContext, TaskError, TaskResult, TaskResultStatus
from django.tasks.signals import task_finished, task_started
from django.utils import timezone

from seapost.django._task_events import TaskCall
from seapost.inbox.failures import HandlerMissing
from seapost.inbox.handler import raise_refusal, require_finished
from seapost.inbox.metadata import Received

DECLARED: Final[dict[str, Task]] = {}
"""By path. After `later = task(function)`, the path leads to the plain function."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Result(TaskResult):
    returned: object = None

    @property
    def return_value(self) -> object:
        """For receivers of `task_finished`. Django raises unless the task has succeeded."""
        return TaskResult.return_value.fget(self) or self.returned


def path_of(task: Task) -> str:
    """The name by which a worker finds the task."""
    return f"{task.func.__module__}:{task.func.__qualname__}"


def ready(task: Task, args: object, kwargs: object) -> TaskResult:
    """The result of a task that has no ID yet. Django checks here that the arguments are JSON."""
    fields: dict[str, Any] = dict.fromkeys(("started_at", "finished_at", "last_attempted_at"))
    fields |= {"id": "", "status": TaskResultStatus.READY, "enqueued_at": timezone.now(), "backend": task.backend}
    return _Result(**fields | {"task": task, "args": args, "kwargs": kwargs, "errors": [], "worker_ids": []})


def declared(path: str) -> Task:
    """The task with this path, and never another function. Raises `HandlerMissing`."""
    try:
        found = resolve_name(path)
    except (ImportError, AttributeError, ValueError) as error:
        raise HandlerMissing(f"The task {path} cannot be imported") from error
    if not isinstance(found, Task) and (found := DECLARED.get(path)) is None:
        raise HandlerMissing(f"{path} is not declared with @task")
    return found


def run(alias: str, queue: str, connection: Any, call: TaskCall, received: Received) -> None:  # noqa: ANN401 - Django's
    """Call the task. `connection` has the receipt's transaction, or is None in an effect."""
    task, now = declared(call.task).using(backend=alias, queue_name=queue), timezone.now()
    sender = type(task.get_backend())
    result = replace(
        ready(task, *call.arguments()),
        id=str(received.event_id),
        status=TaskResultStatus.RUNNING,
        enqueued_at=received.occurred_at if settings.USE_TZ else timezone.make_naive(received.occurred_at),
        started_at=now,
        last_attempted_at=now,
        worker_ids=["unknown"] * (received.attempt_number - 1) + [f"{socket.gethostname()}:{os.getpid()}"],
    )

    def finish(**changes: object) -> None:  # a receiver's error must neither repeat the task nor hide its error
        task_finished.send_robust(sender, task_result=replace(result, finished_at=timezone.now(), **changes))

    try:
        task_started.send(sender, task_result=result)
        context = [TaskContext(task_result=result)] if task.takes_context else []
        returned = task.call(*context, *result.args, **result.kwargs)
        require_finished(returned)
        raise_refusal(returned)
    except BaseException as error:  # Django's own receiver logs the exception that is being handled
        path = f"{type(error).__module__}.{type(error).__qualname__}"
        finish(status=TaskResultStatus.FAILED, errors=[TaskError(exception_class_path=path, traceback=format_exc())])
        raise
    succeed = partial(finish, status=TaskResultStatus.SUCCESSFUL, returned=returned)
    if connection is None:
        succeed()
    else:
        transaction.on_commit(succeed, using=connection.alias)
