"""All application code gets what Django does between requests, with or without an adapter."""

import asyncio
import math
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from types import SimpleNamespace
from uuid import uuid4

import psycopg
import pytest
from asgiref.sync import sync_to_async
from django.db import OperationalError

import seapost
from seapost.database.slots import Slots
from seapost.inbox import drivers
from seapost.inbox.scheduling.workers import Workers
from seapost.store.schedules import StoredSchedule
from tests.kit.drivers.django_drivers import add_database, connections
from tests.kit.eventually import eventually, eventually_async

from seapost.adapters._django import lifetime  # isort: skip - after Django's settings
from seapost.adapters.django import DjangoTransactions  # isort: skip - after Django's settings


class Night(seapost.Event, type="night.began@1", producer="shop"):
    """A tick."""


@pytest.fixture
def alias(database):
    """Its connections have no maximum age. Creating an adapter stands in for the Django app."""
    made = add_database(database.dsn, max_age_seconds=None)
    DjangoTransactions(made)
    return made


def _calls(alias, kind):
    """Handlers, effects and lookups run in the threads and tasks of `Workers`."""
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
        stored = StoredSchedule("0 2 * * *", "UTC", now, uuid4(), 0, now, is_outdated=False)
        return (await asyncio.gather(shop.schedules[0].build(stored), return_exceptions=True))[0]

    shop.route(Night, "billing")
    shop.periodic("nightly", "0 2 * * *", query)
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
    return seen, call, workers


@pytest.mark.parametrize("kind", ["thread", "task", "tick"])
async def test_a_lost_connection_fails_one_call_and_the_query_log_stays_empty(database, alias, kind, monkeypatch):
    """The calls follow each other without a pause."""
    monkeypatch.setattr("django.conf.settings.DEBUG", True)
    monkeypatch.setattr(lifetime, "IDLE_SECONDS", 3600)
    seen, call, workers = _calls(alias, kind)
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
    opened, together = [], threading.Barrier(3)

    async def work():
        together.wait(20)  # or one thread might take two calls
        connections[alias].ensure_connection()
        opened.append(connections[alias].connection)

    assert await asyncio.gather(*(workers.start(work, is_async=False) for _ in range(3))) == [None] * 3
    await eventually_async(lambda: sum(one.closed for one in opened) == 2)
    await workers.aclose()
    await eventually_async(lambda: all(one.closed for one in opened))


@pytest.mark.req("DJG-06")
@pytest.mark.parametrize("kind", ["thread", "task", "tick"])
async def test_after_a_pause_no_call_gets_a_dead_connection(database, alias, kind, monkeypatch):
    """Although the project has no health checks."""
    monkeypatch.setattr(lifetime, "IDLE_SECONDS", 0)
    seen, call, workers = _calls(alias, kind)
    await call()
    database.kill(seen[0][1])
    assert not isinstance(await call(), Exception)
    await call()
    await workers.aclose()
    assert seen[0][1] != seen[1][1] == seen[2][1]


@pytest.mark.req("DJG-06")
def test_a_busy_thread_replaces_a_connection_that_the_server_has_ended(database, alias):
    """Django's health check would, before each request."""
    adapter = DjangoTransactions(alias)

    def session():
        with adapter.open() as opened:
            return opened.handed.connection.info.backend_pid

    with ThreadPoolExecutor(1) as thread:
        database.kill(first := thread.submit(session).result())
        assert thread.submit(session).result() != first
        thread.submit(adapter.retire).result()


def _lone_call(adapter, alias):
    """The driver's connection of one effect, after which the inbox pauses."""
    with adapter.outside(), connections[alias].cursor():
        driver = connections[alias].connection
    adapter.idle()
    return driver


@pytest.fixture
def keeping(monkeypatch):
    """No earlier test's refusal counts, and no later test gets the connection."""
    monkeypatch.setattr(lifetime, "_refused_at", -math.inf)
    yield
    lifetime.close_kept()


@pytest.mark.req("DJG-06")
@pytest.mark.usefixtures("keeping")
@pytest.mark.parametrize("ending", ["time", "age", "refusal"])
def test_inboxes_share_the_one_kept_connection_until_it_ends(database, ending, monkeypatch):
    """After a refusal of any of the process's connections, the next one is not kept either."""
    alias = add_database(database.dsn, max_age_seconds=600)
    first, second = DjangoTransactions(alias), DjangoTransactions(alias)
    driver = _lone_call(first, alias)
    assert _lone_call(second, alias) is driver
    assert not driver.closed
    if ending == "refusal":
        assert Slots(database.dsn).refused(psycopg.OperationalError("sorry, too many clients already"))
    elif ending == "time":
        monkeypatch.setattr(lifetime, "KEPT_SECONDS", 0.05)
        assert _lone_call(first, alias) is driver
    else:
        monkeypatch.setattr(lifetime, "monotonic", lambda: time.monotonic() + 599.9)
        assert _lone_call(first, alias) is driver
    eventually(lambda: driver.closed, deadline_seconds=10)
    assert ending != "refusal" or _lone_call(first, alias).closed


def test_a_failing_clean_up_is_logged_once_and_the_tenant_is_still_forgotten(alias, monkeypatch):
    """As if Django had renamed something that the clean-up uses."""
    forgotten, logged = [], []
    monkeypatch.setattr(connections[alias], "set_schema_to_public", lambda: forgotten.append(1), raising=False)
    monkeypatch.delattr(connections[alias], "queries_log")
    monkeypatch.setattr(drivers, "_logged", set())
    monkeypatch.setattr(drivers, "get_logger", lambda _: SimpleNamespace(warning=lambda *one, **_: logged.append(one)))
    for _ in range(2):
        drivers.clean_up(drivers.Occasion.AFTER_SUCCESS)
    assert (forgotten, logged) == ([1, 1], [("inbox.clean_up_failed",)])
