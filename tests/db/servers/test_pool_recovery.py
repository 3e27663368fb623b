"""Pools and readiness when connections are terminated, the server is read-only, or slots are scarce."""

import asyncio
from contextlib import contextmanager

import httpx
import psycopg
import psycopg_pool.base
import pytest
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from oceanway.runtime import health
from orbit.model.codes import ErrorCode
from orbit.model.errors import OrbitError
from orbit.store.database import Database
from packages.orbit.tests.kit.database import new_orbit_database
from packages.orbit.tests.kit.server import serving
from seapost.database import checkout
from seapost.database.pool import open_pool, open_sync_pool
from seapost.database.sessions import connect, connect_async
from tests.kit.backends import backends
from tests.kit.eventually import eventually, eventually_async
from tests.kit.proxy import Proxy, Way
from tests.kit.server_defaults import set_defaults, show

TERMINATE = "select pg_terminate_backend(pid, 10000) from unnest(%s::int[]) as pid"


@pytest.fixture(autouse=True)
def _short_delays(monkeypatch):
    monkeypatch.setattr(psycopg_pool.base.AttemptWithBackoff, "INITIAL_DELAY", 0.05)
    monkeypatch.setattr(checkout, "READ_ONLY_SECONDS_MAX", 0.3)


@contextmanager
def fenced(server):
    """Make a whole server read-only without ending its sessions."""
    with psycopg.connect(server.dsn(), autocommit=True) as admin:

        def switch(value):
            admin.execute(f"alter system set default_transaction_read_only = {value}")
            admin.execute("select pg_reload_conf()")
            eventually(lambda: show(admin, "default_transaction_read_only") == value)

        switch("on")
        try:
            yield
        finally:
            switch("off")


def both_hosts(server, database):
    """A connection string for `database` that tries a namesake on `server` first."""
    first, second = conninfo_to_dict(server.dsn()), conninfo_to_dict(database.dsn)
    with psycopg.connect(server.dsn(), autocommit=True) as admin:
        admin.execute(f"create database {database.name}")
        if second["user"] != first["user"]:
            admin.execute(f'drop role if exists "{second["user"]}"; create role "{second["user"]}" login')
    return make_conninfo(database.dsn, **{key: f"{first[key]},{second.get(key, '')}" for key in ("host", "port")})


@pytest.mark.req("F79")
async def test_connections_terminated_while_idle_are_never_handed_out(empty_database):
    """The first statement afterwards succeeds, in both kinds of pool."""
    with open_sync_pool(empty_database.dsn, part="a", size_min=2) as sync_pool:
        async with open_pool(empty_database.dsn, part="b", size_min=2) as pool:
            sync_pool.wait()
            await pool.wait()
            admin = empty_database.connect()
            pooled = backends(admin, "application_name ~ '^seapost-'")
            assert admin.execute(TERMINATE, [pooled]).fetchall() == [(True,)] * 4
            with sync_pool.connection() as connection:
                assert connection.execute("select 1").fetchone() == (1,)
            async with pool.connection() as connection:
                assert await (await connection.execute("select 1")).fetchone() == (1,)


async def test_checkout_is_local_and_a_burst_connects_in_parallel(empty_database):
    """While the server is silent, an idle connection is handed out and several new ones are started."""
    with Proxy.before_database(empty_database.dsn) as proxy:
        async with open_pool(proxy.dsn(empty_database.dsn), part="inbox", size_max=16) as pool:
            await pool.wait()
            proxy.hold(Way.DOWN)
            first = await asyncio.wait_for(pool.getconn(), 5)
            burst = asyncio.gather(*(pool.getconn() for _ in range(15)))
            await eventually_async(lambda: proxy.connections > 8)
            proxy.release()
            for connection in (first, *await burst):
                await pool.putconn(connection)
            assert (proxy.connections, pool.min_size) == (16, 1)


def test_a_pool_leaves_a_fenced_host(own_server, empty_database):
    """The fence is not overridden: the pool moves to the other host."""
    with open_sync_pool(both_hosts(own_server, empty_database), part="inbox", size_max=1) as pool:

        def host():
            with pool.connection() as connection:
                connection.execute("select 1")
                return connection.info.host

        assert host() == conninfo_to_dict(own_server.dsn())["host"]
        with fenced(own_server):
            eventually(lambda: host() == conninfo_to_dict(empty_database.dsn)["host"])


async def test_a_standby_is_skipped_for_a_primary_that_is_read_only_by_default(own_server, empty_database):
    """`target_session_attrs=read-write` would reject both hosts."""
    dsn = both_hosts(own_server, empty_database)
    set_defaults(empty_database.connect(autocommit=True), default_transaction_read_only="on")
    signal = own_server.embedded.data_directory / "standby.signal"
    signal.touch()
    own_server.embedded.restart(immediate=False)
    try:
        with connect(own_server.dsn()) as alone, connect(dsn) as chosen:
            assert (show(alone, "in_hot_standby"), show(chosen, "in_hot_standby")) == ("on", "off")
        async with await connect_async(dsn) as chosen:
            assert chosen.info.parameter_status("in_hot_standby") == "off"
    finally:
        signal.unlink()
        own_server.embedded.restart(immediate=False)


@pytest.mark.req("F79")
@pytest.mark.parametrize("busy", [True, False])
async def test_pools_share_a_connection_limit(own_server, busy):
    """An inbox works with the four connections of its role, and gives two to a dispatcher that asks later."""
    role = f"limited_{busy}".lower()
    with psycopg.connect(own_server.dsn()) as admin:
        admin.execute(f"create role {role} login connection limit 4")
    dsn, backends, stop = make_conninfo(own_server.dsn(), user=role), set(), asyncio.Event()

    async def handle():
        while not stop.is_set():
            async with inbox.connection() as connection:
                await connection.execute("select pg_sleep(0.01)")
                backends.add(connection.info.backend_pid)

    async with open_pool(dsn, part="inbox", size_max=16) as inbox:
        handlers = asyncio.gather(*(handle() for _ in range(16)))
        await eventually_async(lambda: len(backends) == 4)
        if not busy:
            stop.set()
            await handlers
        async with open_pool(dsn, part="dispatcher", wait_seconds=10) as pool, pool.connection(), pool.connection():
            assert inbox.connector.slots.count == 2
            stop.set()
            await handlers


@pytest.mark.req("orbit:OPS-05")
async def test_orbit_is_not_ready_on_a_read_only_server(own_server):
    """A write is refused as temporary, and readiness returns with the server."""
    dsn = new_orbit_database(own_server).dsn
    with serving(dsn) as server, httpx.Client(base_url=server.base_url, trust_env=False) as client:
        with fenced(own_server):
            eventually(lambda: client.get("/readyz").status_code == 503)
            async with Database(dsn) as database:
                with pytest.raises(OrbitError) as caught:
                    await database.run(lambda connection: connection.execute("delete from orbit.tasks"))
            assert caught.value.code is ErrorCode.SERVICE_NOT_READY
        eventually(lambda: client.get("/readyz").status_code == 200)


async def test_oceanway_is_not_ready_while_its_database_is_silent(empty_database, monkeypatch):
    """An open connection alone does not count."""
    with (
        Proxy.before_database(empty_database.dsn) as proxy,
        open_sync_pool(proxy.dsn(empty_database.dsn), part="a") as pool,
    ):
        async with httpx.AsyncClient(transport=httpx.ASGITransport(health.Health(pool)), base_url="http://a") as client:
            assert (await client.get("/readyz")).status_code == 200
            proxy.hold(Way.DOWN)
            with monkeypatch.context() as patch:
                patch.setattr(health, "READY_SECONDS_MAX", 0.2)
                assert (await client.get("/readyz")).status_code == 503
            proxy.release()
            assert (await client.get("/readyz")).status_code == 200
