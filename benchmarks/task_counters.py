"""The round trips of Django's tasks, for `counters`. Django's settings are global, so `main` needs its own process."""
# pyright: basic
# Django has no types of its own.

import asyncio
import json
import sys
from collections.abc import Callable
from contextlib import ExitStack
from importlib import import_module
from importlib.util import find_spec
from typing import Any, Final

import django
import psycopg
from celery import Celery
from django.conf import settings
from django.core.management import call_command
from django.db import connection, connections
from django.db.backends.signals import connection_created
from psycopg.conninfo import conninfo_to_dict

from benchmarks.drain import (
    IDLE_SECONDS,
    LOOK_SECONDS,
    QUIET,
    CountingTransport,
    dispatching,
    inbox_transport,
    until_applied,
)
from benchmarks.relay import Relay
from seapost import Inbox
from seapost.telemetry import logging

TASKS: Final = 100
QUERIES: Final = 1_000

_returned: list[None] = []


def query(times: int) -> None:
    """The task."""
    for _ in range(times):
        with connection.cursor() as cursor:
            cursor.execute("select 1")
    _returned.append(None)


def _set_up(connection: Any, **_: object) -> None:  # noqa: ANN401 - Django's
    with connection.cursor() as cursor:
        cursor.execute("set statement_timeout = '5min'")


def main() -> None:
    """Print the counters as JSON. The argument is the connection string of an empty database."""
    print(json.dumps(asyncio.run(_measure(sys.argv[1]))))


async def _measure(dsn: str) -> dict[str, float]:
    async with Relay(dsn) as relay:
        task, inboxes = await asyncio.to_thread(_project, relay.dsn)
        counted = {}
        for queue, inbox in inboxes.items():
            enqueue = task.using(queue_name=queue).enqueue
            counted[f"enqueue_{queue}"] = await _enqueued(relay, enqueue, TASKS, 1)
            counted[f"lone_{queue}"] = await _run(relay, inbox, TASKS, batch=1)
            await _enqueued(relay, enqueue, TASKS, 1)
            held_in = dsn if queue == "plain" else None
            counted[f"drained_{queue}"] = await _run(relay, inbox, TASKS, batch=TASKS, held_in=held_in)
            await _enqueued(relay, enqueue, 1, QUERIES)
            connection_created.connect(_set_up)
            counted[f"queries_{queue}"] = await _run(relay, inbox, 1, batch=1) / QUERIES
            connection_created.disconnect(_set_up)
        app = Celery(broker="memory://", amqp="seapost.django.celery:Relay")
        relayed: Any = app.task(query)
        return counted | {"delay": await _enqueued(relay, relayed.delay, TASKS, 1)}


def _project(dsn: str) -> tuple[Any, dict[str, Inbox]]:
    """A migrated project with a queue of each kind: its task, and the inbox of each queue."""
    options, queues = conninfo_to_dict(dsn), ["plain", "atomic"]
    database = {"ENGINE": "django.db.backends.postgresql", "NAME": options.pop("dbname"), "OPTIONS": options}
    backend = {"BACKEND": "seapost.django.tasks.SeapostBackend", "QUEUES": [*queues, "celery"]}
    settings.configure(
        DATABASES={"default": database | {"CONN_MAX_AGE": None}},
        INSTALLED_APPS=["seapost.django"],
        TASKS={"default": backend | {"OPTIONS": {"ATOMIC_QUEUES": ["atomic"]}}},
        TIME_ZONE="UTC",
    )
    django.setup()
    logging.configure("error")
    call_command("migrate", verbosity=0, stdout=sys.stderr)
    with connection.cursor() as cursor:  # or Django would set it on each connection
        cursor.execute(f"alter database {connection.ops.quote_name(str(database['NAME']))} set timezone = 'UTC'")
    connections.close_all()
    task = import_module("django.tasks" if find_spec("django.tasks") else "django_tasks").task
    parts = import_module("seapost.django._inboxes").parts_of("default")
    inboxes = {queue: next(one for one in parts if isinstance(one, Inbox) and queue in one.name) for queue in queues}
    return task(queue_name="plain")(query), inboxes


async def _enqueued(relay: Relay, enqueue: Callable[[int], object], count: int, queries: int) -> float:
    def enqueue_all() -> None:
        for _ in range(count):
            enqueue(queries)
        connections.close_all()

    before = relay.trips
    await asyncio.to_thread(enqueue_all)
    return (relay.trips - before) / count


async def _run(relay: Relay, inbox: Inbox, count: int, *, batch: int, held_in: str | None = None) -> float:
    """Round trips for each task, from the start of the dispatcher to its end.

    Args:
        held_in: the database whose receipts wait for the last task, or timing would decide how many share a write.
    """
    _returned.clear()
    before = relay.trips
    with ExitStack() as holding:
        if held_in is not None:
            holding.enter_context(psycopg.connect(held_in)).execute("lock seapost.inbox_receipt in share mode")
        async with inbox_transport(relay.dsn, inbox) as transport:
            counted, name = CountingTransport(transport), inbox.destination
            async with dispatching(
                relay.dsn, counted, batch=batch, lanes=1, listening=False, settings=QUIET, destination=name
            ):
                async with asyncio.timeout(3 * IDLE_SECONDS):
                    while len(_returned) < count:  # noqa: ASYNC110 - they return in threads
                        await asyncio.sleep(LOOK_SECONDS)
                holding.close()
                await until_applied(counted, count)
    counted.require(count)
    return (relay.trips - before) / count
