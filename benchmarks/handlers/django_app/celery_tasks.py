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


def produce() -> None:
    """Answer each line of standard input, `delay COUNT`, `hold COUNT`, `queued` or `received`, with one line."""
    for action, *counts in map(str.split, sys.stdin):
        print(_ACTIONS[action](*map(int, counts)), flush=True)


@cache
def _redis() -> Any:  # noqa: ANN401 - a client of the rivals' environment
    return import_module("redis").Redis.from_url(settings.CELERY_BROKER_URL)


def _queued() -> int:
    return _redis().llen(app.conf.task_default_queue) + _redis().hlen("unacked")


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
    if "seapost.django" in settings.INSTALLED_APPS:
        with transaction.atomic(), connection.cursor() as cursor:  # pyright: ignore[reportGeneralTypeIssues]
            _delay(count)
            cursor.execute("analyze seapost.delivery_ready")
            input("held\n")
    else:
        for number in range(count):
            write.apply_async((number, FILLER), queue=HELD_QUEUE)
        input("held\n")
        _redis().rename(HELD_QUEUE, app.conf.task_default_queue)
    return "released"


_ACTIONS: dict[str, Any] = {"delay": _delay, "hold": _hold, "queued": _queued, "received": _received}
