"""The task that Celery runs in every setup, and the process that calls it."""
# pyright: basic
# Celery and Django have no types of their own.

import sys
import time
from functools import cache
from importlib import import_module
from typing import Any

from django.conf import settings
from django.db import connection, transaction

from benchmarks.handlers.django_app.celery_app import app
from benchmarks.handlers.django_app.models import store
from benchmarks.handlers.workloads import HELD_QUEUE
from benchmarks.systems.system import FILLER

write: Any = app.task(store)
_TABLES = {"seapost.django": "seapost.delivery_ready", "django_celery_outbox": "celery_outbox"}


def produce() -> None:
    """Answer each line of standard input, an action such as `queued` or `delay COUNT`, with one line."""
    sys.stdout = sys.stderr  # django-celery-outbox logs there
    for action, *counts in map(str.split, sys.stdin):
        _answer(_ACTIONS[action](*map(int, counts)))


def _answer(value: object) -> None:
    print(value, file=sys.__stdout__, flush=True)


@cache
def _redis() -> Any:  # noqa: ANN401 - a client of the rivals' environment
    return import_module("redis").Redis.from_url(settings.CELERY_BROKER_URL)


def _queued() -> int:
    return _redis().llen(app.conf.task_default_queue) + _redis().hlen("unacked")


def _purge() -> int:
    count = _queued()
    _redis().delete(app.conf.task_default_queue)
    return count


def _received() -> int:
    (worker,) = app.control.inspect(timeout=30, limit=1).stats().values()
    return sum(worker["total"].values())


def _delay(count: int) -> float:
    started = time.monotonic()
    for number in range(count):
        write.delay(number, FILLER)
    return time.monotonic() - started


def _hold(count: int) -> str:
    """Send a backlog, which the worker sees all at once after the next line of input."""
    if table := _TABLES.get(settings.INSTALLED_APPS[0]):
        with transaction.atomic(), connection.cursor() as cursor:  # pyright: ignore[reportGeneralTypeIssues]
            _delay(count)
            cursor.execute(f"analyze {table}")
            _answer("held")
            input()
    else:
        for number in range(count):
            write.apply_async((number, FILLER), queue=HELD_QUEUE)
        _answer("held")
        input()
        _redis().rename(HELD_QUEUE, app.conf.task_default_queue)
    return "released"


_ACTIONS: dict[str, Any] = {
    "delay": _delay,
    "atomic": transaction.atomic(_delay),
    "hold": _hold,
    "queued": _queued,
    "purge": _purge,
    "received": _received,
}
