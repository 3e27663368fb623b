"""A migration follows the code, leaves old types alone, and says so."""

from datetime import UTC, datetime, timedelta

import psycopg
import pytest

import seapost
from seapost import runtime
from seapost.database.installer import GuardLevel
from seapost.errors import EventNotRoutable
from seapost.outbox import route_check, routes
from seapost.runtime.workers.route_watch import Code
from seapost.testing import run_until_idle_async
from tests.db.operating.test_route_differences import ORDERED, PAID, compare, inbox, shop, shown
from tests.db.operating.test_route_gaps import NEW, OLD, append, apply, run
from tests.kit import commands
from tests.kit.clock import Clock
from tests.kit.consumer import Ordered, Paid

pytestmark = pytest.mark.req("SET-40")


def _migrate(database, release):
    runtime.migrate(database.dsn, applications=[release])
    query = "select event_type, destination from seapost.delivery_set_members where status = 'active'"
    return set(database.connect(autocommit=True).execute(query))


def _a_minute_later(database):
    Clock(database.connect(autocommit=True)).set(datetime.now(UTC) + timedelta(seconds=61))


async def test_a_rollback_leaves_a_newer_type_alone(database, tmp_path):
    """`status` asks for nothing, and only `routes apply` removes it."""
    new = shop("stock", paid=["stock"])
    apply(database, OLD, new)
    await compare(database, Code((), [new], ["stock"]))
    (tmp_path / "old.py").write_text(
        "import seapost\nfrom tests.kit.consumer import Ordered\n"
        "shop = seapost.Application('shop')\nshop.route(Ordered, 'stock')\n"
    )
    for option in ("--dry-run", ""):
        done = await run(database, tmp_path, f"migrate --app {tmp_path / 'old.py'} {option}")
        assert (done.code, f"left {PAID} and its routes alone" in done.stdout) == (0, True)
    assert _migrate(database, OLD) == {(ORDERED, "stock"), (PAID, "stock")}
    await compare(database, Code([inbox("stock", Ordered)], [OLD], ["stock"]))
    assert await shown(database) == []
    _a_minute_later(database)
    assert await shown(database) == []
    assert PAID not in (await run(database, tmp_path, f"migrate --app {tmp_path / 'old.py'}")).stdout
    assert [one.event_type for one in runtime.apply_routes(OLD, database.dsn).removed] == [PAID]


async def test_apply_stays_exact_and_the_refusal_is_still_a_choice(database):
    """Both while a process declares the route."""
    apply(database, OLD, NEW)
    await compare(database, Code((), [NEW], ["stock"]))
    async with await psycopg.AsyncConnection.connect(database.dsn) as connection:
        with pytest.raises(seapost.ContractError, match=f"{ORDERED} to billing"):
            await routes.deploy(connection, OLD, source_release="1", actor="test", refuse_rollback=True)
    assert [one.destination for one in runtime.apply_routes(OLD, database.dsn).removed] == ["billing"]


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("destinations", [["stock"], ["mail"], []], ids=["inbox stays", "inbox goes", "unrouted"])
async def test_a_removed_event_type_can_be_appended_until_routes_apply(database, destinations, monkeypatch):
    """What the old site appends meanwhile is delivered, and a new worker raises no alert about the route."""
    before, after = shop(*destinations, paid=["stock"]) if destinations else _only_paid(), _only_paid()
    before.event(Ordered)
    apply(database, before)
    await compare(database, Code((), [before], ["stock"]))
    assert _migrate(database, after) == {(PAID, "stock"), *((ORDERED, name) for name in destinations)}
    route_check.forget()
    append(database, 1)
    for name in destinations:
        assert (await run_until_idle_async(database, inbox(name, Ordered))).acknowledged == 1
    logged = []
    monkeypatch.setattr("seapost.runtime.workers.route_watch.log_difference", logged.append)
    await compare(database, Code([inbox("stock", Paid)], [after], ["stock"]))
    assert logged == []
    _a_minute_later(database)
    _migrate(database, after)
    status = await runtime.Operator(database.dsn).status()
    assert (status.route_differences, status.route_notes) == ([], [])
    assert [name for name, one in status.diagnoses.items() if one.severity != "ok"] == ["stock"]  # it has no worker
    append(database, 1)
    apply(database, after)
    with pytest.raises(EventNotRoutable):
        append(database, 1)


def test_an_old_version_does_not_hide_the_rename_of_an_ordered_destination(database):
    """Neither in the release that raises the version, nor later."""

    class Next(seapost.Event, type=ORDERED.replace("@1", "@2")):
        pass

    def release(name):
        application = seapost.Application("shop")
        application.route(Next, seapost.Destination(name, ordered=True))
        return application

    apply(database, shop(seapost.Destination("stock", ordered=True)))
    append(database, 1)
    for _ in range(2):
        with pytest.raises(seapost.ContractError, match="rename of destination stock to depot"):
            _migrate(database, release("depot"))
        assert _migrate(database, release("stock")) == {(ORDERED, "stock"), (Next.event_type, "stock")}


def _only_paid():
    application = seapost.Application("shop")
    application.route(Paid, "stock")
    return application


def test_an_append_replaces_its_expired_records(database):
    """It declares all routes of its process."""
    for is_later in (False, True):
        if is_later:
            _a_minute_later(database)
        apply(database, shop("stock", paid=["mail"]))
        append(database, 1)
    assert database.connect().execute("select count(*) from seapost.route_difference").fetchone() == (2,)


@pytest.mark.parametrize("step", [1, -1], ids=["giver first", "taker first"])
def test_a_type_that_moves_to_another_application_has_only_its_routes(database, step):
    """Also once that application has dropped it, and the first one migrates again."""
    apply(database, shop("stock", paid=["stock"]))
    other = seapost.Application("other", producer="shop")
    other.route(Paid, "mail")
    first, second = [OLD, other][::step]
    _migrate(database, first)
    for release in (second, seapost.Application("other"), OLD):
        assert _migrate(database, release) == {(ORDERED, "stock"), (PAID, "mail")}


def test_a_route_that_release_0_6_postponed_is_restored(database):
    """Its rollback kept the newer route in place of the code's."""
    apply(database, OLD, shop("depot"))
    query = "update seapost.route_declaration set declaration = replace(declaration, %s, %s) returning declaration"
    assert "~" in database.connect(autocommit=True).execute(query, ('"depot"', '"stock", "~depot"')).fetchone()[0]
    assert _migrate(database, OLD) == {(ORDERED, "stock")}


def test_a_consumer_can_register_the_routes_that_a_migration_left(database, database_server, tmp_path):
    """They include the old types."""
    apply(database, shop("stock", paid=["stock"]))
    _migrate(database, NEW)
    (tmp_path / "new.py").write_text("from tests.db.operating.test_route_gaps import NEW")
    consumer = database_server.create(GuardLevel.LEAN)
    try:
        line = ("routes", "apply", "new:NEW", "--consumer", "--dsn", consumer.dsn)
        done = commands.seapost(*line, folder=tmp_path, env={"SEAPOST_DATABASE_DSN": database.dsn})
        assert done.code == 0, done
        query = "select candidate from seapost.delivery_set_versions"
        active = database.connect().execute(query + " where status = 'active'").fetchone()
        copies = "select candidate from seapost.delivery_set_copies"
        assert active in consumer.connect().execute(f"{query} union {copies}")
    finally:
        database_server.drop(consumer)
