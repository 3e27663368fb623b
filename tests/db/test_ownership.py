"""Single-role mode, conversion between modes, and repair after a restore without owners or privileges."""

import asyncio
import sys

import httpx
import psycopg
import pytest

import seapost
from orbit.access.development import prepare
from orbit.cli.databases import changed
from orbit.store import migrations
from orbit.store.schema import orbit_tree
from seapost.database.doctor import FindingKind, examine
from seapost.database.installer import migrate
from seapost.model.errors import InvalidSetting, UnsupportedDatabase
from seapost.projections.batch_reader import Poisoned
from seapost.projections.projection import Projection
from seapost.projections.rebuild import Rebuild
from seapost.store import archive
from seapost.testing import run_until_idle
from seapost.upkeep.archive.drill import Drill
from seapost.upkeep.archive.reading import Archive, places_at
from seapost.upkeep.archive.storage import Folder
from seapost.upkeep.retention import Retention
from tests.kit import accounts, archives, old_events
from tests.kit.clock import Clock
from tests.kit.commands import ORBIT, Running, finished
from tests.kit.eventually import eventually
from tests.kit.hosting import owned_databases, restore, say_production
from tests.kit.kernel import Kernel
from tests.kit.tree import ROOT


def _examined(dsn, tree=None):
    async def look():
        async with await psycopg.AsyncConnection.connect(dsn, autocommit=True) as connection:
            return await examine(connection, tree=tree, data=True)

    return asyncio.run(look())


def _assert_healthy(dsn, mode, tree=None):
    found = _examined(dsn, tree)
    assert [one.text for one in found.findings if one.kind is not FindingKind.WARNING] == []
    assert found.role_mode == mode
    assert any(one.text.startswith("single-role mode") for one in found.findings) == (mode == "single")
    assert not migrate(dsn, tree=tree).changed


def _fill(database):
    accounts.prepare_database(database, "1")
    events = accounts.movements(5, 3, 12)
    Kernel(database.connect(autocommit=True)).append(*events)
    return accounts.fold_of(events)


def _assert_delivers(database, balances):
    assert run_until_idle(database, accounts.accounts("1").inbox, set_roles=True).acknowledged == 12
    assert accounts.balances(Kernel(database.connect(autocommit=True)), "1") == balances


@pytest.mark.scenario
@pytest.mark.usefixtures("database")  # the server has Seapost's roles, as if another tenant had created them
def test_a_plain_owner_delivers_projects_and_drills(database_server, tmp_path):
    """The installation leaves the default privileges of the owner alone, and can be converted both ways."""
    with owned_databases(database_server, 2) as (own, scratch):
        assert "single-role mode" in migrate(own.dsn).to_text()
        _assert_delivers(own, _fill(own))
        connection = own.connect("keeper", autocommit=True)
        assert connection.execute("table pg_default_acl").fetchall() == []
        _assert_healthy(own.dsn, "single")
        archives.export(own, tmp_path)
        scratch.connect(autocommit=True).execute(accounts.table_statement("1"))
        drill = Drill(
            [Archive(place) for place in places_at(Folder(tmp_path))],
            scratch.dsn,
            actor="tester",
            runtime="test",
            projections=[accounts.accounts("1")],
            running=lambda one: archive.view(connection, target=one.target),
        )
        assert drill.run().outcome == "passed"

        admin = database_server.dsn(own.name)
        assert not migrate(admin).changed
        with pytest.raises(UnsupportedDatabase, match="must be a member of seapost_owner"):
            migrate(own.dsn, roles="separate")
        migrate(admin, roles="separate")
        _assert_healthy(admin, "separate")
        with pytest.raises(UnsupportedDatabase, match="owner of the schema seapost is seapost_owner"):
            migrate(own.dsn)
        migrate(admin, roles="single")
        _assert_healthy(own.dsn, "single")


@pytest.mark.req("F39")
@pytest.mark.usefixtures("database")  # creates the role that the test tables are granted to
def test_a_single_role_rebuild_cannot_append(database_server):
    """No role forbids the append, so the batch is rolled back."""
    noisy = Projection(accounts.NAME, "2", consumer=accounts.CONSUMER, destination=accounts.DESTINATION)

    @noisy.on(accounts.Moved)
    def append_again(transaction, event, _context):
        if event.word == "add":
            seapost.append(transaction, accounts.Moved(amount=1, word="echo"), key="echo", revision=1)

    with owned_databases(database_server) as (own,):
        migrate(own.dsn)
        accounts.prepare_database(own, "1", "2")
        kernel = Kernel(own.connect(autocommit=True))
        kernel.append(accounts.moved("a", 1))
        with pytest.raises(Poisoned, match="must not append"):
            Rebuild(noisy, own.dsn, actor="tester").run()
        assert kernel.count("event") == 1
        assert Rebuild(accounts.accounts("2"), own.dsn, actor="tester").run().applied == 1


def test_a_plain_owner_purges_old_events(database_server):
    """Retention creates and drops partitions without `seapost_keeper`."""
    with owned_databases(database_server) as (own,):
        migrate(own.dsn, guards="strict")
        kernel = Kernel(own.connect(autocommit=True))
        kernel.route()
        clock = Clock(kernel.connection)
        old = old_events.delivered(kernel, clock, 4)
        old_events.split(kernel)
        old_events.archive(kernel, old)
        clock.advance(old_events.OLD.total_seconds())
        assert Retention(kernel.connection, actor="tester").remove("event").left == 4


@pytest.mark.scenario
def test_a_plain_owner_runs_orbit(database_server, tmp_path):
    """When a superuser restores it without owners, the database owner gets the schema back."""
    with owned_databases(database_server, 2) as (own, copy):
        migrations.up(own.dsn)
        assert migrations.verify(own.dsn) == []
        token = asyncio.run(changed(own.dsn, lambda database: prepare(database, ["mail"], "")))
        with Running("serve", "--port", "0", "--dsn", own.dsn, folder=tmp_path, program=ORBIT) as server:
            address = server.logged("orbit.server_started")["address"]
            eventually(lambda: httpx.get(f"{address}/readyz").is_success, what="readiness")
            worker = ["-m", "examples.orbit.worker", "--base-url", address, "--queue=mail", "--submit=2", "--count=2"]
            done = finished(sys.executable, worker, folder=ROOT, env={"ORBIT_TOKEN": token})
        assert (done.code, len(done.stdout.splitlines())) == (0, 2), done.stderr
        restore(own.dsn, database_server.dsn(copy.name), "--no-owner")
        migrations.up(database_server.dsn(copy.name))
        _assert_healthy(copy.dsn, "single", orbit_tree())


@pytest.mark.scenario
@pytest.mark.parametrize("options", ["--no-owner", "--no-acl"])
def test_migrate_repairs_a_restore(database, empty_database, options):
    """The runtime roles deliver the pending events afterwards. A dry run repairs nothing."""
    balances = _fill(database)
    restore(database.dsn, empty_database.dsn, options)
    assert "ownership by seapost_owner" in migrate(empty_database.dsn, dry_run=True).to_text()
    assert migrate(empty_database.dsn).changed
    _assert_healthy(empty_database.dsn, "separate")
    empty_database.connect(autocommit=True).execute("grant all on all tables in schema public to seapost_consumer")
    say_production(empty_database.dsn)
    _assert_delivers(empty_database, balances)


@pytest.mark.scenario
@pytest.mark.parametrize(("attributes", "mode"), [("", "single"), ("in role seapost_owner", "separate")])
def test_a_restore_needs_no_superuser(database, database_server, attributes, mode):
    """An owner that cannot use the roles falls back to single-role mode."""
    balances = _fill(database)
    with owned_databases(database_server, attributes=attributes) as (own,):
        restore(database.dsn, own.dsn, "--no-owner", "--no-acl")
        assert "seapost restored production" in migrate(own.dsn).hold
        _assert_healthy(own.dsn, mode)
        say_production(own.dsn)
        _assert_delivers(own, balances)


def test_a_schema_that_needs_its_roles_refuses_single_role_mode(empty_database, sql_files):
    """Its privileges files would be skipped."""
    with pytest.raises(InvalidSetting, match="requires separate roles"):
        migrate(empty_database.dsn, tree=sql_files.tree, roles="single")
