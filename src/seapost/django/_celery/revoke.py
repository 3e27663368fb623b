"""Makes `revoke` publish a task that waits for its countdown in the relay. Importing it changes Celery's class.

Celery's workers keep a revoked ID only in memory, and would have forgotten it when the task is due. If they get the
task now, they discard it, with Celery's usual result, signal and event.
"""
# pyright: basic
# Celery and Django have no types of their own.

import json
from collections.abc import Callable
from dataclasses import replace
from functools import partial, wraps
from hashlib import sha256
from typing import Any
from uuid import UUID

from celery.app.control import Control
from celery.utils.functional import maybe_list
from django.db import connections, transaction

from seapost.adapters._django.routing import project_alias
from seapost.adapters.django import _append_anywhere, cancel
from seapost.contracts.envelope import PreparedEvent
from seapost.contracts.prepared import flagged
from seapost.django._celery.discovery import has_relay, relay_destination
from seapost.django._celery.store import connected
from seapost.django._queues.entries import is_testing
from seapost.django._queues.stored import one_row, read
from seapost.model.task_names import DESTINATION_PREFIX
from seapost.store.tasks import holder
from seapost.tasks.calls import prepared_job


def append_revocable(event: PreparedEvent, task_id: object, queue: str, alias: str) -> None:
    """Name the event by Celery's ID. Celery lets jobs share an ID, but only one waiting event can have a name."""
    with transaction.atomic(alias, savepoint=False):  # pyright: ignore[reportGeneralTypeIssues]
        query, arguments = holder(name := _name(task_id), DESTINATION_PREFIX + queue, event.event_id)
        is_free = one_row(query, *arguments) == (None,)
        _append_anywhere([flagged(replace(event, name=name), 0) if is_free else event], alias)


def _name(task_id: object) -> str:
    return f"celery:{sha256(str(task_id).encode()).hexdigest()}"


def _hasten(task_id: object, alias: str) -> None:
    """Replace the waiting job by one that is due. A test has no worker of Celery's, and would run that one."""
    with transaction.atomic(alias, savepoint=False):  # pyright: ignore[reportGeneralTypeIssues]
        query, arguments = holder(_name(task_id), destination := relay_destination(), None)
        found = read(event_id := (one_row(query, *arguments) or [None])[0])
        if found and cancel(UUID(event_id), using=alias) and not is_testing():
            job, queue = json.loads(found.envelope)["payload"], destination.removeprefix(DESTINATION_PREFIX)
            _append_anywhere([prepared_job(queue, job["task"], job["args"], job["kwargs"], due=None)], alias)


def _with_stored_tasks(broadcast: Callable[..., object]) -> Callable[..., Any]:
    @wraps(broadcast)
    def send(control: Control, command: str, arguments: Any = None, *more: object, **options: object) -> object:  # noqa: ANN401
        replies = broadcast(control, command, arguments, *more, **options)
        if command == "revoke" and _can_store(control.app):
            for task_id in maybe_list({**(arguments or {}), **options}.get("task_id")) or ():
                connected(partial(_hasten, task_id), waits=False)
        return replies

    return send


def _can_store(app: Any) -> bool:  # noqa: ANN401 - Celery's
    """A doomed transaction takes no statement."""
    return has_relay(app) and not (app.conf.task_always_eager or connections[project_alias()].needs_rollback)


Control.broadcast = _with_stored_tasks(Control.broadcast)
