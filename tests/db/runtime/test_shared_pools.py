"""The inboxes of one engine leave a part of its pool free."""

import threading
from collections import Counter
from functools import partial

import asyncpg
import pytest
import sqlalchemy
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
from sqlalchemy.orm import sessionmaker

import seapost
from seapost import runtime
from seapost.adapters.asyncpg import AsyncpgTransactions
from seapost.adapters.sqlalchemy import AsyncSessionTransactions, SessionTransactions
from seapost.inbox.scheduling.pool_share import PoolShare
from tests.db.runtime.test_job_state import Job, working
from tests.kit.eventually import eventually_async

pytestmark = pytest.mark.req("DLV-24")


class Idle(seapost.Event, type="idle@1", producer="shop"):
    """The event of the inboxes that are not busy."""


class Gate:
    """Holds handlers, and counts how many there are at a time."""

    def __init__(self):
        self.inside, self.most, self.opened, self._lock = Counter(), 0, threading.Event(), threading.Lock()

    def count(self, name, step):
        """A handler enters or leaves."""
        with self._lock:
            self.inside[name] += step
            self.most = max(self.most, self.inside.total())

    def inbox(self, name, adapter, then=lambda: None, event=Job):
        """An inbox whose handler waits for the gate."""
        inbox = seapost.Inbox(name, transactions=adapter, transaction_per_event=True, max_attempts=1)

        def plain(_transaction, _event):
            self.count(name, 1)
            self.opened.wait()
            then()
            self.count(name, -1)

        async def coroutine(_transaction, _event):
            self.count(name, 1)
            await eventually_async(self.opened.is_set, deadline_seconds=60)
            self.count(name, -1)

        inbox.consumer(event)(plain if isinstance(adapter, SessionTransactions) else coroutine)
        return inbox

    async def open_at(self, number):
        """Let all go on once so many wait."""
        try:
            await eventually_async(lambda: self.inside.total() >= number, what=f"{number} handlers")
        finally:
            self.opened.set()


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize(
    ("pool", "options", "inboxes", "expected"),
    [
        pytest.param({}, {}, 1, 10, id="default"),
        pytest.param({}, {}, 13, 12, id="many-inboxes"),
        pytest.param({"pool_size": 2, "max_overflow": 0}, {}, 2, 1, id="tiny"),
        pytest.param({"pool_size": 30}, {}, 1, 16, id="large"),
        pytest.param({"max_overflow": -1}, {}, 1, 16, id="no-limit"),
        pytest.param({"poolclass": sqlalchemy.NullPool}, {}, 1, 16, id="no-pool"),
        pytest.param({}, {"threads": 14}, 1, 14, id="explicit"),
    ],
)
async def test_handlers_can_open_a_second_session(database, pool, options, inboxes, expected):
    """Each inbox has an adapter of its own on the engine."""
    engine, gate = sqlalchemy.create_engine(database.url(), **pool), Gate()
    adapters = [SessionTransactions(sessionmaker(engine), **options) for _ in range(inboxes)]
    found = [gate.inbox(f"jobs{at}", one, lambda: engine.connect().close()) for at, one in enumerate(adapters)]
    async with working(database, 30 // inboxes, *found):
        await gate.open_at(expected)
    engine.dispose()
    assert gate.most == expected


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("library", ["sqlalchemy", "asyncpg"])
async def test_asynchronous_pools_keep_a_third_too(database, library):
    """Both have 15 connections."""
    gate, engine = Gate(), create_async_engine(database.url())
    async with asyncpg.create_pool(database.url("postgresql"), min_size=0, max_size=15) as pool:
        adapter = AsyncSessionTransactions(async_sessionmaker(engine))
        async with working(
            database, 30, gate.inbox("jobs", AsyncpgTransactions(pool) if library == "asyncpg" else adapter)
        ):
            await gate.open_at(10)
    await engine.dispose()
    assert gate.most == 10


@pytest.mark.scenario
async def test_a_busy_inbox_gets_what_idle_ones_leave_and_gives_way(database):
    """It has ten connections, and two inboxes get the spare ones. Two more start long before that backlog ends."""
    engine, gate, leave = sqlalchemy.create_engine(database.url()), Gate(), threading.Semaphore(0)
    adapter, application = SessionTransactions(sessionmaker(engine)), seapost.Application("shop")
    busy = gate.inbox("busy", adapter, leave.acquire)
    others = [gate.inbox(f"other{at}", adapter, leave.acquire, Idle) for at in range(4)]
    application.route(Job, busy)
    application.route(Idle, *others)
    await runtime.apply_routes_async(application, database.dsn)
    admin = database.connect(autocommit=True)
    with admin.transaction():
        seapost.append_many(admin, [Job(number=number) for number in range(2_000)])
    async with runtime.Worker(busy, *others, dsn=database.dsn):
        try:
            await gate.open_at(10)
            assert gate.inside["busy"] == 10
            with admin.transaction():
                seapost.append(admin, Idle())
            await gate.open_at(12)
            await eventually_async(lambda: len(gate.inside) == 5 or leave.release())  # one handler after another ends
        finally:
            leave.release(2_004)
    engine.dispose()
    assert gate.most == 12


async def test_a_slow_inbox_holds_up_neither_a_quick_one_nor_the_site(database):
    """The quick inbox ends its backlog while no slow handler returns, and the site has three connections."""
    engine, gate, done = sqlalchemy.create_engine(database.url()), Gate(), []
    adapter, application = SessionTransactions(sessionmaker(engine)), seapost.Application("shop")
    slow, quick = gate.inbox("slow", adapter), seapost.Inbox("quick", transactions=adapter, transaction_per_event=True)
    quick.consumer(Idle)(lambda _session, event: done.append(event))
    application.route(Job, slow)
    application.route(Idle, quick)
    await runtime.apply_routes_async(application, database.dsn)
    with database.connect() as connection:
        seapost.append_many(connection, [Job(number=number) for number in range(20)])
    async with runtime.Worker(slow, quick, dsn=database.dsn):
        try:
            await eventually_async(lambda: gate.inside["slow"] == 10)
            with engine.connect(), engine.connect(), engine.connect():
                with database.connect() as connection:
                    seapost.append_many(connection, [Idle() for _ in range(20)])
                await eventually_async(lambda: len(done) == 20)
        finally:
            gate.opened.set()
    engine.dispose()
    assert gate.most == 10


@pytest.mark.parametrize(
    ("limit", "held", "expected"),
    [
        (15, (7, 1, 0), (9, 3, 2)),
        (15, (10, 0), (10, 1)),
        (15, (10, 1, 0), (10, 1, 1)),
        (15, (10, 1, 1, 0), (10, 1, 1, 0)),
        (10, (6, 1, 0), (6, 1, 1)),
        (10, (6, 1, 1, 0), (6, 1, 1, 0)),
        (4, (2, 0), (2, 1)),
        (3, (2, 0), (2, 0)),
        (1, (0, 0), (1, 1)),
        (1, (1, 0), (1, 0)),
    ],
)
def test_only_an_inbox_without_a_transaction_gets_a_spare_connection(limit, held, expected):
    """No inbox has fewer places than transactions."""
    share = PoolShare(None, limit, {object(): range(number) for number in held})
    assert tuple(map(share.slots, held)) == expected


def test_a_free_connection_is_offered_to_the_inbox_with_the_fewest():
    """Among equals, the one that has just released it comes last."""
    asked = []
    starts = {name: partial(asked.append, name) for name in "abcd"}
    share = PoolShare(None, 15, {starts[name]: range(held) for name, held in zip("abcd", (1, 7, 1, 0), strict=True)})
    share.offer(starts["a"])
    assert asked == ["d", "c", "a", "b"]
