"""A deployment keeps what running processes need, says so, and removes it at a later run."""

from datetime import UTC, datetime, timedelta

import psycopg
import pytest

import seapost
from seapost import runtime
from seapost.errors import EventNotRoutable
from seapost.outbox import route_check, routes
from seapost.runtime.route_watch import Code
from seapost.testing import run_until_idle_async
from tests.db.operating.test_route_differences import ORDERED, PAID, compare, inbox, shop, shown
from tests.db.operating.test_route_gaps import NEW, OLD, append, apply, run
from tests.kit.clock import Clock
from tests.kit.consumer import Ordered, Paid


def _migrate(database, release):
    runtime.migrate(database.dsn, applications=[release])
    query = "select event_type, destination from seapost.delivery_set_members where status = 'active'"
    return set(database.connect(autocommit=True).execute(query))


def _a_minute_later(database):
    Clock(database.connect(autocommit=True)).set(datetime.now(UTC) + timedelta(seconds=61))


async def test_a_rollback_keeps_a_newer_route_while_a_process_declares_it(database, tmp_path):
    """Only afterwards does `status` ask for anything."""
    new = shop("stock", paid=["stock"])
    apply(database, OLD, new)
    await compare(database, Code((), [new], ["stock"]))
    (tmp_path / "old.py").write_text(
        "import seapost\nfrom tests.kit.consumer import Ordered\n"
        "shop = seapost.Application('shop')\nshop.route(Ordered, 'stock')\n"
    )
    for option in ("--dry-run", ""):
        done = await run(database, tmp_path, f"migrate --app {tmp_path / 'old.py'} {option}")
        assert (done.code, f"kept the route of {PAID} to stock" in done.stdout) == (0, True)
    assert _migrate(database, OLD) == {(ORDERED, "stock"), (PAID, "stock")}
    await compare(database, Code([inbox("stock", Ordered)], [OLD], ["stock"]))
    assert await shown(database) == []
    _a_minute_later(database)
    assert await shown(database) == [("leftover", "stock", PAID)]
    assert "`seapost migrate --app APP`" in (await run(database, tmp_path, "status")).stdout
    assert _migrate(database, OLD) == {(ORDERED, "stock")}
    assert await shown(database) == []


async def test_apply_stays_exact_and_the_refusal_is_still_a_choice(database):
    """Both while a process declares the route."""
    apply(database, OLD, NEW)
    await compare(database, Code((), [NEW], ["stock"]))
    async with await psycopg.AsyncConnection.connect(database.dsn) as connection:
        with pytest.raises(seapost.ContractError, match=f"{ORDERED} to billing"):
            await routes.deploy(connection, OLD, source_release="1", actor="test", refuse_rollback=True)
    assert (ORDERED, "billing") in _migrate(database, OLD)
    assert [one.destination for one in runtime.apply_routes(OLD, database.dsn).removed] == ["billing"]


@pytest.mark.parametrize("destinations", [["stock"], ["mail"], []], ids=["inbox stays", "inbox goes", "unrouted"])
async def test_a_removed_event_type_can_be_appended_until_a_later_run(database, destinations, monkeypatch):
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
    monkeypatch.setattr("seapost.runtime.route_watch.log_difference", logged.append)
    await compare(database, Code([inbox("stock", Paid)], [after], ["stock"]))
    assert logged == []
    _a_minute_later(database)
    assert await shown(database) == [("leftover", name, ORDERED) for name in destinations or "*"]
    _migrate(database, after)
    with pytest.raises(EventNotRoutable):
        append(database, 1)


async def test_the_replaced_version_of_an_event_is_still_delivered(database):
    """The old site appends it until the rollout ends."""

    class Next(seapost.Event, type=ORDERED.replace("@1", "@2")):
        pass

    new = seapost.Application("shop")
    new.route(Next, "stock")
    apply(database, NEW)
    await compare(database, Code((), [NEW], ["stock"]))
    assert _migrate(database, new) == {(ORDERED, "stock"), (Next.event_type, "stock")}
    _a_minute_later(database)
    assert _migrate(database, new) == {(Next.event_type, "stock")}


def _only_paid():
    application = seapost.Application("shop")
    application.route(Paid, "stock")
    return application


def test_a_site_counts_without_its_worker(database):
    """An append of any type declares all its routes, and replaces the records that have expired."""
    for is_later in (False, True):
        if is_later:
            _a_minute_later(database)
        apply(database, OLD, shop("stock", paid=["mail"]))
        append(database, 1)
        assert (PAID, "mail") in _migrate(database, OLD)
    assert database.connect().execute("select count(*) from seapost.route_difference").fetchone() == (2,)


async def test_a_rollback_restores_its_own_routes_and_rolling_forward_removes_them_at_once(database):
    """Both releases run throughout."""
    old, new = shop("stock", paid=["mail"]), shop("stock", "billing")
    new.event(Paid)
    apply(database, old, new)
    for release in (old, new):
        await compare(database, Code((), [release], ["stock"]))
    newer = {(ORDERED, "stock"), (ORDERED, "billing")}
    for _ in range(2):
        assert _migrate(database, old) == _migrate(database, old) == {*newer, (PAID, "mail")}
        assert _migrate(database, new) == newer


async def test_the_rollback_of_a_rename_never_routes_to_both_names(database):
    """That would apply each event twice."""
    renamed = shop("depot")
    apply(database, OLD, renamed)
    await compare(database, Code((), [renamed], ["depot"]))
    assert _migrate(database, OLD) == {(ORDERED, "depot")}
    _a_minute_later(database)
    assert _migrate(database, OLD) == {(ORDERED, "stock")}
