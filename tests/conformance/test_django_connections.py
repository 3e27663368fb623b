"""All application code gets what Django does between requests, with or without an adapter."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from uuid import uuid4

import pytest
from asgiref.sync import sync_to_async
from django.db import OperationalError

import seapost
from seapost.inbox.scheduling.workers import Workers
from seapost.store.schedules import Stored
from tests.kit.drivers.django_drivers import add_database, connections
from tests.kit.eventually import eventually_async

from seapost.adapters.django import DjangoTransactions  # isort: skip - after Django's settings


class Night(seapost.Event, type="night.began@1", producer="shop"):
    """A tick."""


@pytest.fixture
def alias(database):
    """Its connections have no maximum age. Creating an adapter stands in for the Django app."""
    made = add_database(database.dsn, max_age_seconds=None)
    DjangoTransactions(made)
    return made


@pytest.mark.parametrize("kind", ["thread", "task", "tick"])
async def test_a_lost_connection_fails_one_call_and_the_query_log_stays_empty(database, alias, kind, monkeypatch):
    """Handlers, effects and lookups run in the threads and tasks of `Workers`."""
    monkeypatch.setattr("django.conf.settings.DEBUG", True)
    seen, workers, shop = [], Workers(seapost.Inbox("any")), seapost.Application("shop")

    def query(_tick=None):
        logged = len(connections[alias].queries)
        with connections[alias].cursor() as cursor:
            cursor.execute("select pg_backend_pid()")
            seen.append((logged, cursor.fetchone()[0]))
        if len(seen) == 3:
            connections[alias].close()
        return Night()

    async def work():
        return await sync_to_async(query)() if kind == "task" else query()

    async def call():
        if kind != "tick":
            return await workers.start(work, is_async=kind == "task")
        now = datetime.now(UTC)
        stored = Stored("0 2 * * *", "UTC", now, uuid4(), 0, now, is_outdated=False)
        return (await asyncio.gather(shop.schedules[0].build(stored), return_exceptions=True))[0]

    shop.route(Night, "billing")
    shop.periodic("nightly", "0 2 * * *", query)
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
    await call()
    await call()
    assert seen == [(0, seen[0][1])] * 2
    database.kill(seen[0][1])
    assert isinstance(await call(), OperationalError)
    await call()
    await workers.aclose()
    assert [logged for logged, _ in seen] == [0] * 3


@pytest.mark.parametrize("has_adapter", [False, True])
async def test_an_idle_thread_closes_its_connection_as_it_ends(alias, has_adapter, monkeypatch):
    """Although `CONN_MAX_AGE` would keep it. One thread stays for the next event, with its connection."""
    monkeypatch.setattr("seapost.inbox.scheduling.workers.RETIRE_SECONDS", 0.001)
    workers = Workers(seapost.Inbox("any", transactions=DjangoTransactions(alias) if has_adapter else None))
    opened = []

    async def work():
        connections[alias].ensure_connection()
        opened.append(connections[alias].connection)

    assert await asyncio.gather(*(workers.start(work, is_async=False) for _ in range(3))) == [None] * 3
    await eventually_async(lambda: sum(one.closed for one in opened) == 2)
    await workers.aclose()
    await eventually_async(lambda: all(one.closed for one in opened))
