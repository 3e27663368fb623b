"""A database or role default of `default_transaction_read_only` stops our writes until it is lifted."""

import asyncio
import re
import time
from contextlib import AsyncExitStack, ExitStack
from types import SimpleNamespace

import httpx
import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict, make_conninfo

import seapost
from oceanway.pipeline.works.isolation import isolated
from oceanway.runtime.health import Health
from orbit.cli.main import run as run_orbit
from packages.orbit.tests.kit.database import new_orbit_database
from packages.orbit.tests.kit.server import serving
from seapost.cli.main import run as run_seapost
from seapost.database import checkout
from seapost.database.pool import open_pool, open_sync_pool
from seapost.runtime import Operator, Worker, apply_routes, migrate
from seapost.runtime.cli.exit_codes import ExitCode
from tests.kit.eventually import eventually, eventually_async
from tests.kit.hosting import owned_databases
from tests.kit.server_defaults import frozen, show


class Placed(seapost.Event, type="freeze.placed@1"):
    """An order."""

    n: int


@pytest.fixture(autouse=True)
def _short_delays(monkeypatch):
    monkeypatch.setattr(checkout, "READ_ONLY_SECONDS_MAX", 0.3)
    monkeypatch.setattr(checkout, "FREEZE_CHECK_SECONDS", 0)


def mode(pool):
    """Whether the pool's next transaction is read-only, and its backend."""
    with pool.connection() as connection, connection.transaction():
        return show(connection, "transaction_read_only"), connection.info.backend_pid


@pytest.mark.parametrize("by_role", [False, True])
async def test_pools_replace_connections_at_both_ends_of_a_freeze(empty_database, by_role):
    """A connection string that opts out keeps its connection. Behind a pooler the freeze is not overridden either."""
    dsn = empty_database.dsn
    exempt_dsn = make_conninfo(dsn, options="-c default_transaction_read_only=off")
    role = empty_database.connect().info.user if by_role else None
    with open_sync_pool(dsn, part="a", size_min=2) as pool, open_sync_pool(exempt_dsn, part="b", size_max=1) as exempt:
        async with open_pool(dsn, part="c") as other:
            pool.wait()
            await other.wait()
            before = mode(exempt)
            with frozen(dsn, role), open_sync_pool(dsn, part="d", behind_pooler=True) as pooled:
                assert [mode(one)[0] for one in (pool, pool, pooled)] == ["on"] * 3
                assert mode(exempt) == before
                assert not await Health(pool).is_ready()
                with pytest.raises(psycopg.errors.ReadOnlySqlTransaction):
                    async with other.connection() as connection:
                        await connection.execute("create table written ()")
            eventually(lambda: mode(pool)[0] == "off")


def test_a_declared_pooler_that_keeps_each_clients_setting_hides_neither_end_of_a_freeze(empty_database):
    """PgBouncer 1.26 sets what a client had at its login on each new server connection, as this test does."""
    dsn = empty_database.dsn
    with ExitStack() as stack:
        with frozen(dsn):
            pool = stack.enter_context(open_sync_pool(dsn, part="a", size_max=1, behind_pooler=True))
            with pool.connection() as connection:
                connection.execute("set default_transaction_read_only = off")
                connection.commit()
            assert mode(pool)[0] == "on"
        eventually(lambda: mode(pool)[0] == "off")


async def test_one_check_serves_all_pools_of_a_login(empty_database, monkeypatch):
    """The second pool makes no check of its own, and still replaces its connection. Another login checks for itself."""
    dsn = empty_database.dsn
    exempt_dsn = make_conninfo(dsn, options="-c default_transaction_read_only=off")
    with open_sync_pool(dsn, part="a", size_max=1) as idle, open_sync_pool(exempt_dsn, part="b", size_max=1) as exempt:
        async with open_pool(dsn, part="c", size_max=1) as polling:
            await polling.wait()
            assert mode(idle)[0] == "off"
            before = mode(exempt)
            with frozen(dsn, None):
                await polling.putconn(await polling.getconn())
                monkeypatch.setattr(checkout, "FREEZE_CHECK_SECONDS", 3_600)
                assert (mode(idle)[0], mode(exempt)) == ("on", before)


def test_a_pool_skips_the_check_that_another_has_just_made(empty_database, monkeypatch):
    """So a job after a pause does not wait for it: the dispatcher's polls have made it."""
    dsn, ahead = empty_database.dsn, SimpleNamespace(seconds=0)
    monkeypatch.setattr(checkout, "FREEZE_CHECK_SECONDS", 600)
    monkeypatch.setattr(checkout, "time", SimpleNamespace(monotonic=lambda: time.monotonic() + ahead.seconds))

    def has_checked(pool):
        with pool.connection() as connection, psycopg.connect(dsn) as watcher:
            last = watcher.execute("select query from pg_stat_activity where pid = %s", [connection.info.backend_pid])
            return "pg_db_role_setting" in last.fetchone()[0]

    with open_sync_pool(dsn, part="a") as first, open_sync_pool(dsn, part="b") as second:
        ahead.seconds = 601
        assert [has_checked(first), has_checked(second)] == [True, False]


@pytest.mark.scenario
async def test_a_worker_started_during_a_freeze_waits_for_its_end(database, capsys):
    """The usual start-up calls change nothing and succeed, as do commands that only read."""
    shop, inbox, billed = seapost.Application("shop"), seapost.Inbox("billing"), []
    shop.route(Placed, "billing")
    inbox.consumer(Placed)(lambda _transaction, event: billed.append(event.n))
    migrate(database.dsn)
    apply_routes(shop, database.dsn)
    with psycopg.connect(database.dsn) as connection:
        seapost.append(connection, Placed(n=1))
    worker = Worker(inbox, dsn=database.dsn)
    async with AsyncExitStack() as stack:
        with frozen(database.dsn):
            migrate(database.dsn)
            apply_routes(shop, database.dsn)
            await stack.enter_async_context(worker)
            await eventually_async(lambda: "ReadOnly" in str(worker.problems()))
            for command, code in (("status", ExitCode.DONE), ("doctor", ExitCode.PARTIAL)):  # views are not compared
                assert await asyncio.to_thread(run_seapost, [command, "--json", "--dsn", database.dsn]) == code
            assert "writes are frozen" in capsys.readouterr().out
            assert billed == []
        await eventually_async(lambda: billed == [1] and not worker.problems())


@pytest.mark.parametrize("where", ["", "in database {}"], ids=["role", "role in database"])
@pytest.mark.parametrize("appends", [True, False])
async def test_status_says_how_to_lift_the_freeze_of_a_role(database_server, database, where, appends):
    """A login that only reads may well be read-only, and that is no freeze."""
    with owned_databases(database_server) as [own], database.connect(autocommit=True) as admin:
        dsn, user = make_conninfo(own.dsn, dbname=database.name), f'"{conninfo_to_dict(own.dsn)["user"]}"'
        admin.execute(f"grant seapost_auditor{', seapost_producer' * appends} to {user}")
        admin.execute(f"alter role {user} {where.format(database.name)} set default_transaction_read_only = on")
        advice = (await Operator(dsn).status()).write_freeze
        assert bool(advice) == appends
        with psycopg.connect(dsn, autocommit=True) as connection:
            for statement in re.findall("`(.+?)`", advice or ""):
                connection.execute(statement)
        with psycopg.connect(dsn) as connection:
            assert show(connection, "transaction_read_only") == ("off" if appends else "on")


@pytest.mark.scenario
@pytest.mark.req("orbit:OPS-05")
def test_orbit_is_not_ready_during_a_freeze(database_server):
    """This holds for a running server and for one that starts meanwhile."""
    dsn = new_orbit_database(database_server).dsn

    def statuses(*servers):
        return {httpx.get(f"{server.base_url}/readyz", trust_env=False).status_code for server in servers}

    with serving(dsn) as earlier, ExitStack() as stack:
        eventually(lambda: statuses(earlier) == {200})
        with frozen(dsn):
            later = stack.enter_context(serving(dsn))
            eventually(lambda: statuses(earlier, later) == {503})
            assert run_orbit(["migrate", "status", "--dsn", dsn]) == 0
        eventually(lambda: statuses(earlier, later) == {200})


def test_oceanway_blames_no_work_item_for_a_freeze():
    """Postponing an item counts against it."""

    def write(_items):
        raise psycopg.errors.ReadOnlySqlTransaction

    with pytest.raises(psycopg.errors.ReadOnlySqlTransaction):
        isolated([1, 2], write, lambda _item, reason: reason)
