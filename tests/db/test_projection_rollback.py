"""A version that follows after a rollback keeps the order, and operators learn where a version has left it."""

import asyncio
import logging
from types import SimpleNamespace

import psycopg
import pytest

import seapost
from seapost.cli import projection_cutovers
from seapost.database.installer import GuardLevel
from seapost.model.route_difference import RouteDifference
from seapost.projections import switching_view
from seapost.projections.following import Follower
from seapost.projections.rebuild import Rebuild
from seapost.runtime import Operator
from seapost.runtime.operator.diagnosis import Evidence, diagnose
from seapost.store import projection_changes, route_differences
from seapost.store.health import FailedDelivery
from seapost.testing import run_until_idle
from seapost.testing.rolled_back import Lent
from tests.db.test_projection_lines import FAILED, Line
from tests.kit import dashboard as kit

pytestmark = pytest.mark.req("ORD-02")

HELD_BACK = ("capacity_protected", "database-SwitchUnderWay-0123456789abcdef", "consumer")


def status(database):
    """What `seapost status` shows."""
    return asyncio.run(Operator(database.dsn).status())


def errors(caplog, event):
    """The fields of these error records."""
    return [one.seapost for one in caplog.records if one.levelno == logging.ERROR and one.seapost["event"] == event]


@pytest.fixture
def switch(database, monkeypatch):
    """Run `cutover` or `rollback` for a version that is in this database."""

    def run(command, version, where=None):
        monkeypatch.setattr(projection_cutovers, "load_projection", lambda _: version)
        monkeypatch.setenv("SEAPOST_DATABASE_DSN", database.dsn)
        assert not command("APP", dsn=(where or database).dsn, consumer=where is not None)

    return run


def follow(connection, version):
    """One pass of a worker that has just started."""
    follower = Follower(version, Lent(connection))
    with connection.transaction():
        applied = follower.step() + follower.step()
        follower.release()
    return applied


@pytest.mark.scenario
@pytest.mark.parametrize(
    ("is_remote", "is_served"),
    [(False, False), (False, True), (True, True)],
    ids=["old code", "faulty handler", "faulty handler in another database"],
)
def test_retired_deliveries_are_applied_in_their_place(database, database_server, switch, is_remote, is_served):
    """Neither the follower of the faulty version nor that of the corrected one lets a later event pass them."""
    first, faulty, second = kit.dashboard(obeys=False), kit.dashboard("2"), kit.dashboard("2", obeys=False)
    views = database_server.create(GuardLevel.LEAN) if is_remote else None
    database.route(kit.routes(first))
    with database.connect(autocommit=True) as shop, (views or database).connect(autocommit=True) as reader:
        kit.append(shop, [0])
        switch(projection_cutovers.cutover, first, views)
        switch(projection_cutovers.cutover, faulty, views)
        run_until_idle(database, first, consumer_database=views)
        kit.append(shop, [1, 2], {1: "fail 99", 2: "fail 99"})
        run_until_idle(database, faulty if is_served else first, consumer_database=views, attempts_max=1)
        switch(projection_cutovers.rollback, first, views)
        assert shop.execute("select count(*) from seapost.delivery_retired").fetchone() == (2,)
        kit.append(shop, [3])
        run_until_idle(database, first, consumer_database=views)
        assert follow(reader, faulty) == 0
        assert follow(reader, second) == 3
        switch(projection_cutovers.cutover, second, views)
        assert kit.journal(reader, "2") == [0, 1, 2, 3]
        assert kit.rows(reader, "2") == kit.rows(reader, "1")
    if views:
        database_server.drop(views)


@pytest.mark.parametrize("concurrent", [False, True])
def test_a_stalled_follower_is_logged_and_shown(database, caplog, concurrent):
    """Only a concurrent version goes on."""
    kit.deploy(database, kit.dashboard(obeys=False))
    second = kit.dashboard("2", concurrent=concurrent)
    with database.connect(autocommit=True) as connection:
        second.register(connection, actor="tester")
        Rebuild(second, database.dsn, actor="tester").run()
        ids = kit.append(connection, range(3), {1: "fail 99"})
        follower = Follower(second, Lent(connection))
        with connection.transaction():
            follower.step(), follower.step()
        assert kit.journal(connection, "2") == ([0, 2] if concurrent else [0])
        assert [str(one["event_id"]) for one in errors(caplog, "inbox.following_failed")] == [str(ids[1])]
        [notice] = status(database).projection_notices
        assert notice.startswith(f"The following version 2 of dashboard could not apply the event {ids[1]}")
        follower.release()
        assert not status(database).projection_notices


@pytest.mark.parametrize(("kind", "is_alarm"), [(HELD_BACK, False), (FAILED, True)])
def test_a_delivery_that_a_cutover_held_back_is_no_alarm(database, kind, is_alarm):
    """Unlike one whose handler has failed."""
    line = Line(database, 2)
    line.claim()
    line.fail(0, kind)
    found = status(database)
    assert bool(found.projection_notices) == is_alarm
    failure = FailedDelivery(line.ids[0], *kind[:2])
    worker = SimpleNamespace(state="running" if is_alarm else "throttled")
    seen = Evidence(found.destinations[0], [worker], (), failure, None, None, ["user.named@1"], is_moving=True)
    assert diagnose(seen).severity == ("warning" if is_alarm else "ok")


async def test_status_shows_the_routes_to_another_version_once(database):
    """A worker reports each of them."""
    await asyncio.to_thread(kit.deploy, database, kit.dashboard())
    found = [RouteDifference("changed", "dashboard", one.event_type, "1") for one in (kit.Named, kit.Billed)]
    async with await psycopg.AsyncConnection.connect(database.dsn, autocommit=True) as connection:
        await route_differences.report(connection, found, ())
    [shown] = (await Operator(database.dsn).status()).route_differences
    assert shown.message == "A process and the database differ in the route of events to dashboard."
    assert "projection cutover APP" in shown.advice


def test_a_grant_on_a_switching_view_is_enough(database):
    """Its owner has one of Seapost's roles, and its reader has none. A cutover also notices the views of 0.13.0."""
    kit.deploy(database, kit.dashboard())
    with database.connect() as connection, connection.transaction(force_rollback=True):
        connection.execute("insert into journal_1 values (1, 7); grant select on journal_1 to seapost_producer")
        connection.execute(switching_view("public.journal", "dashboard", {"1": "public.journal_1"}))
        connection.execute("""
            create view former as select * from journal_1 where (select seapost.projection_current('dashboard')) = '1';
            alter view journal owner to seapost_producer;
            create role seapost_test_viewer; grant select on journal to seapost_test_viewer""")
        for version, blind in ("1", []), ("2", ["former", "journal"]):
            assert projection_changes.blind_views(connection, seapost.ProjectionTarget("dashboard", version)) == blind
        connection.execute("set local role seapost_test_viewer")
        assert connection.execute("select n from public.journal").fetchall() == [(7,)]
