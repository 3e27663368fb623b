"""A SQLAlchemy function's connection lives as a request's does. The oracle is a plain Session on an engine of its own.

Seapost may do better: succeed where the oracle fails, or keep a connection that is still allowed.
"""

import asyncio
from contextlib import AsyncExitStack, asynccontextmanager
from inspect import isawaitable
from itertools import product

import psycopg
import pytest
from psycopg import conninfo
from sqlalchemy import NullPool, event, text
from sqlalchemy.ext.asyncio import async_sessionmaker
from sqlalchemy.orm import scoped_session, sessionmaker

from seapost import Inbox
from seapost.adapters.sqlalchemy import AsyncSessionTransactions, SessionTransactions
from seapost.database.installer import GuardLevel
from seapost.database.pool import open_pool
from seapost.inbox.receiving.receive import Receiving
from seapost.transport.inprocess import InProcessTransport
from tests.conformance.test_session_tenants import KINDS
from tests.kit import consumer, parcels
from tests.kit.backends import backends
from tests.kit.drivers.sqlalchemy_drivers import async_engine_of, engine_of
from tests.kit.eventually import eventually_async
from tests.kit.kernel import Kernel
from tests.kit.standby import synchronous_server

pytestmark = pytest.mark.req("DLV-25")

RECYCLE_SECONDS = 1
POOLED = 3
"""Connections that a burst has left in each pool."""
ENGINES = {
    "defaults": {},
    "pool_pre_ping": {"pool_pre_ping": True},
    "pool_recycle": {"pool_recycle": RECYCLE_SECONDS},
    "NullPool": {"poolclass": NullPool},
    "do_connect": {},
    "do_connect and pool_pre_ping": {"pool_pre_ping": True},
}
SHOP = "usename = 'shop'"
SESSION = text("select pid, backend_start from pg_stat_get_activity(pg_backend_pid())")


class Site:
    """A server of its own, which asks the role `shop` for a password."""

    def __init__(self, server):
        self.server, self.database, self.password = server.embedded, server.create(GuardLevel.LEAN), "first"
        self.dsn = conninfo.make_conninfo(self.database.dsn, user="shop", password=self.password)
        rules = self.server.data_directory / "pg_hba.conf"
        rules.write_text("local all shop scram-sha-256\n" + rules.read_text())
        with self.connect() as connection:
            Kernel(connection).register(consumer.DEFINITION)
            connection.execute("create role shop login in role seapost_consumer")
            connection.execute("select pg_reload_conf()")

    def connect(self):
        """As the superuser."""
        return psycopg.connect(self.database.dsn, autocommit=True)

    def sql(self, statement):
        """The statement's rows."""
        with self.connect() as connection:
            cursor = connection.execute(statement)
            return cursor.fetchall() if cursor.description else []

    def set_password(self, password):
        """One that is cheap to verify."""
        self.password = password
        self.sql(f"set scram_iterations = 1; alter role shop password '{password}'")

    def sessions(self):
        """The process IDs of the role."""
        with self.connect() as connection:
            return set(backends(connection, SHOP))

    async def pause(self):
        """Nothing happens."""

    async def age(self):
        """Every connection becomes older than `pool_recycle`."""
        await asyncio.sleep(RECYCLE_SECONDS * 1.1)

    async def terminate(self):
        """An operator ends the sessions."""
        self.sql(f"select pg_terminate_backend(pid) from pg_stat_activity where {SHOP}")  # noqa: S608
        await eventually_async(lambda: not self.sessions())

    async def idle_timeout(self):
        """The server ends the sessions, as `burst` has asked it to."""
        await eventually_async(lambda: not self.sessions())

    async def restart(self):
        """Also ends the worker's own connections."""
        await asyncio.to_thread(self.server.restart, immediate=False)

    async def change_password(self):
        """The sessions stay."""
        self.set_password("second")

    async def change_password_and_terminate(self):
        """Only an engine with `do_connect` can log in again."""
        await self.change_password()
        await self.terminate()


class Caller:
    """One engine, and a function that reports its server session."""

    def __init__(self, site, kind, settings):
        self.is_async, self.seen = "async" in kind, None
        if self.is_async:
            self.engine = async_engine_of(site.dsn, kind.rpartition("-")[2], prepared=True, **ENGINES[settings])
            self.sessions = async_sessionmaker(self.engine)
        else:
            self.engine = engine_of(site.dsn, prepared=True, **ENGINES[settings])
            self.sessions = scoped_session(sessionmaker(self.engine))
        if "do_connect" in settings:
            plain = getattr(self.engine, "sync_engine", self.engine)
            event.listen(plain, "do_connect", lambda *given: given[3].update(password=site.password))

    def work(self, session, _event):
        """A handler."""
        self.seen = session.execute(SESSION).one()

    async def work_async(self, session, _event):
        """The same."""
        await session.run_sync(self.work, None)

    def request(self, _event):
        """A request or an effect."""
        with self.sessions() as session:
            self.work(session, None)
            session.commit()

    async def request_async(self, _event):
        """The same."""
        async with self.sessions() as session:
            await self.work_async(session, None)
            await session.commit()

    async def burst(self, statement):
        """Replace the pool's connections, and run the statement on each new one."""
        await done(self.engine.dispose())
        for connection in [await done(self.engine.connect()) for _ in range(POOLED)]:
            await done(connection.exec_driver_sql(statement))
            await done(connection.commit())
            await done(connection.close())

    async def as_request(self):
        """Whether it succeeded."""
        try:
            await self.request_async(None) if self.is_async else self.request(None)
        except Exception:  # noqa: BLE001 - each driver has its own
            return False
        return True

    @asynccontextmanager
    async def as_function(self, role, pool):
        """Yields a function that makes one attempt at new events, and returns how many succeeded."""
        adapter = (AsyncSessionTransactions if self.is_async else SessionTransactions)(self.sessions)
        inbox = Inbox(consumer.NAME, transactions=adapter)
        if role == "handler":
            inbox.consumer(consumer.Ordered)(self.work_async if self.is_async else self.work)
        else:
            inbox.effect(consumer.Ordered)(self.request_async if self.is_async else self.request)
        async with Receiving(inbox, pool, concurrency=1) as receiving:
            transport = InProcessTransport(receiving.receive)

            async def attempt(count=1):
                claims = [consumer.claim() for _ in range(count)]
                return parcels.codes(await transport.deliver(claims, timeout_seconds=30)).count("applied")

            yield attempt
            await transport.aclose()


async def done(result):
    """The result of a blocking or an asynchronous call."""
    return await result if isawaitable(result) else result


EVENTS = {
    "pause": Site.pause,
    "age": Site.age,
    "terminate": Site.terminate,
    "idle timeout": Site.idle_timeout,
    "restart": Site.restart,
    "password": Site.change_password,
    "password, terminate": Site.change_password_and_terminate,
}


@pytest.fixture(scope="module")
def shared_site():
    """Shared by the cases."""
    with synchronous_server() as server:
        yield Site(server)


@pytest.fixture
def site(shared_site):
    """With the password that its DSN has."""
    shared_site.set_password("first")
    return shared_site


async def cell(caller, call, since):
    """What each of a few calls got: a session from before `since`, a new one, or an error."""
    found = []
    for _ in range(POOLED + 1):
        caller.seen = None
        found.append(("kept" if caller.seen.backend_start < since else "new") if await call() else "failed")
    return found


def faults(settings, happened, plain, own):
    """Where Seapost's calls did worse than the requests."""
    if any(one == "failed" != other for one, other in zip(own, plain, strict=True)):
        yield "a call failed"
    if settings != "pool_recycle" and own.count("new") > plain.count("new") + plain.count("failed"):
        yield "a call opened a connection"
    if "kept" in own and (settings == "NullPool" or (settings, happened) == ("pool_recycle", "age")):
        yield "a call got a connection that was too old"


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize(("kind", "happened"), [*product(KINDS, EVENTS)])
async def test_no_function_fares_worse_than_a_request(kind, happened, site):
    """Under each engine's settings, for handlers and effects. No connection stays that the pool does not hold."""
    async with AsyncExitStack() as stack:
        pool, rows = await stack.enter_async_context(open_pool(site.database.dsn, part="inbox")), {}
        for settings, role in product(ENGINES, ["request", "handler", "effect"]):
            caller = Caller(site, kind, settings)
            stack.push_async_callback(lambda engine: done(engine.dispose()), caller.engine)
            is_plain = role == "request"
            call = caller.as_request if is_plain else await stack.enter_async_context(caller.as_function(role, pool))
            assert await call(), (settings, role)
            await caller.burst(f"set idle_session_timeout = {500 if happened == 'idle timeout' else 0}")
            rows[settings, role] = caller, call

        [(since,)] = site.sql("select clock_timestamp()")
        await EVENTS[happened](site)
        cells = {row: await cell(caller, call, since) for row, (caller, call) in rows.items()}
        found = [
            (settings, role, fault, cells[settings, "request"], own)
            for (settings, role), own in cells.items()
            for fault in faults(settings, happened, cells[settings, "request"], own)
        ]
        assert found == []
        assert cells["do_connect and pool_pre_ping", "request"].count("failed") == 0
        assert cells["defaults", "request"][0] == ("kept" if happened in {"pause", "age", "password"} else "failed")

        pools = [caller.engine.pool for (settings, _), (caller, _) in rows.items() if settings != "NullPool"]
        await eventually_async(lambda: not any(one.checkedout() for one in pools), what="the connections' return")
        await eventually_async(lambda: len(site.sessions()) <= sum(one.checkedin() for one in pools))
        for (settings, _), (caller, _) in rows.items():
            if settings == "NullPool" and caller.seen:
                await eventually_async(lambda pid=caller.seen.pid: pid not in site.sessions(), what="a session's end")


@pytest.mark.scenario
@pytest.mark.parametrize("kind", KINDS)
async def test_a_dead_connection_costs_a_backlog_at_most_one_attempt(kind, site):
    """As it costs requests, although the events share a transaction."""
    caller = Caller(site, kind, "defaults")
    async with open_pool(site.database.dsn, part="inbox") as pool, caller.as_function("handler", pool) as attempt:
        assert [await attempt(8) for _ in range(4)] == [8] * 4
        await caller.burst("select")
        await site.terminate()
        assert await attempt(8) >= 7
    await done(caller.engine.dispose())
