"""What a removed route has missed or left behind is named, with a command that delivers just that."""

import re
from datetime import UTC, datetime, timedelta

import pytest

import seapost
from seapost import runtime
from seapost.console import Access, create_console
from seapost.errors import InvalidArgument, NotAuthorized
from seapost.runtime.deployment.routes import apply_after_migration
from seapost.runtime.workers.route_watch import Code
from seapost.testing import run_until_idle_async
from tests.db.operating.test_route_differences import ORDERED, PAID, compare, inbox, shop
from tests.db.operating.test_route_gaps import NEW, OLD, append, apply, notice, run
from tests.db.retention.test_maintenance import receive
from tests.kit import old_events
from tests.kit.clock import Clock
from tests.kit.console import TOKEN, client
from tests.kit.consumer import Ordered
from tests.kit.hosting import restore
from tests.kit.kernel import Kernel
from tests.kit.redelivery import Jobs

pytestmark = pytest.mark.req("SET-40", "RTY-06")


async def notes(database):
    """The notes in the status."""
    return (await runtime.Operator(database.dsn).status()).route_notes


@pytest.mark.scenario
async def test_the_events_of_a_site_that_still_has_a_removed_route_are_noted_for_a_week(database, tmp_path):
    """The site has no worker, and ends before its next comparison. Earlier and later events do not count."""
    apply(database, shop("stock", "billing"))
    append(database, 1)
    await run_until_idle_async(database, inbox("billing", Ordered))
    [said] = apply_after_migration(OLD, database.dsn, 5).in_use.notes
    assert f"still routes {ORDERED} to billing; its events no longer go there" in said
    assert await notes(database) == []
    append(database, 3)
    clock, later = Clock(database.connect(autocommit=True)), datetime.now(UTC) + timedelta(minutes=2)
    clock.set(later)
    shop("stock")
    with database.connect() as connection:
        seapost.append(connection, Ordered(do="apply"), event_id=old_events.identifier(later))
    clock.set(later + timedelta(days=7))
    assert await notes(database) == []
    clock.set(later + timedelta(days=6))
    [note] = await notes(database)
    assert (note.kind, note.events) == ("removed", 3)
    assert "has missed at most 3 of them" in note.message
    assert "its replay can include newer code's events" in note.advice
    shown = (await run(database, tmp_path, "status --destination billing")).stdout
    assert (shown.startswith("Healthy"), note.replay in shown) == (True, True)
    async with client(create_console(database.dsn, access=Access(token=TOKEN))) as browser:
        assert note.message in (await browser.get("/")).text
    assert (await run(database, tmp_path, f"{note.replay} --yes")).code == 0
    assert (await run_until_idle_async(database, inbox("billing", Ordered))).acknowledged == 3
    assert await notes(database) == []


@pytest.mark.scenario
async def test_a_moved_backlog_keeps_its_delays_and_repeats_nothing(strict_database, tmp_path):
    """One event is acknowledged, one applied without that, one quarantined, one waiting, and two are delayed."""
    database, kernel = strict_database, Kernel(strict_database.connect(autocommit=True))
    apply(database, OLD, shop("depot"))
    append(database, 1)
    await run_until_idle_async(database, inbox("depot", Ordered))
    append(database, 2)
    applied, failed = kernel.claim("depot")
    receive(kernel, [applied.envelope], datetime.now(UTC), "depot")
    kernel.quarantine(applied, failed)
    with database.connect() as connection:
        for days in (0, 3, 3):
            last = seapost.append(connection, Ordered(do="apply"), not_before=timedelta(days=days))
    apply(database, OLD)
    [note] = await notes(database)
    assert (note.kind, note.events) == ("stranded", 5)
    async with client(create_console(database.dsn, access=Access(token=TOKEN))) as browser:
        assert note.message in (await browser.get("/destinations/depot")).text
    moves = [await run(database, tmp_path, re.findall("`(.+?)`", note.advice)[0] + " --yes") for _ in range(2)]
    assert [one.code for one in moves] == [0, 0]
    assert "4 deliveries moved, and 1 already handled" in moves[0].stdout
    with database.connect() as connection:
        assert seapost.cancel(connection, last) == "cancelled"
    stock = inbox("stock", Ordered)
    assert (await run_until_idle_async(database, stock)).acknowledged == 2
    assert (await run_until_idle_async(database, stock, advance=timedelta(days=4))).acknowledged == 1
    assert (await notes(database), kernel.defects()) == ([], [])


async def test_a_backlog_without_a_successor_can_be_given_up(database, tmp_path):
    """An inbox that had these events all along is no successor."""
    apply(database, NEW)
    append(database, 2)
    apply(database, OLD)
    [line] = re.findall("`(.+?)`", (await notes(database))[0].advice)
    assert "2 deliveries retired" in (await run(database, tmp_path, f"{line} --yes")).stdout
    assert await notes(database) == []


async def test_a_move_needs_a_route_and_an_authorization_for_both_destinations(database):
    """Otherwise nothing is retired."""
    apply(database, OLD)
    append(database, 1)
    apply(database, shop("depot", paid=["stock"]))
    jobs, kernel = await Jobs.open(database), Kernel(database.connect(autocommit=True))
    for target, types in (("typo", [ORDERED]), ("depot", None), ("depot", [ORDERED, PAID]), ("stock", [PAID])):
        with pytest.raises(InvalidArgument, match="move-to needs"):
            await jobs.preview("retire", destination="stock", event_types=types, move_to=target)
    preview = await jobs.preview("retire", destination="stock", event_types=[ORDERED], move_to="depot")
    narrow = kernel.value("select seapost.redelivery_authorize_v1('ada', 'C', 'stock', 600, 'ada')")
    with pytest.raises(NotAuthorized, match="only for destination"):
        await jobs.start(preview, authorization=narrow, actor="ada", case="C")
    assert kernel.rows("select destination from seapost.delivery_queue") == [("stock",)]


async def test_the_new_codes_events_are_not_missed_unless_the_route_returns(database, tmp_path):
    """Both sites append in turn, the new one also in savepoints. A worker's report deletes no mark."""
    apply(database, shop("stock", "billing"))
    append(database, 1)
    apply(database, OLD)
    for _ in range(2):
        shop("stock", "billing")
        append(database, 1)
        shop("stock")
        append(database, 1)
        with database.connect() as connection, connection.transaction():
            for _ in range(2):
                with connection.transaction():
                    seapost.append(connection, Ordered(do="apply"))
    await compare(database, Code((), [OLD], ["stock"]))
    [note] = [one for one in await notes(database) if one.kind == "removed"]
    assert note.events == 2
    assert "2 deliveries queued" in (await run(database, tmp_path, f"{note.replay} --yes")).stdout
    apply(database, NEW)
    assert (await notice(database)).events == 6


@pytest.mark.parametrize(
    ("releases", "is_marked"),
    [
        (["stock depot"], False),
        (["stock depot", "stock depot mail"], False),
        (["stock"], True),
        (["stock", "stock depot"], True),
        (["stock depot", "stock billing depot", "stock depot"], True),
    ],
    ids=["renamed", "renamed and another added", "removed", "removed and another added", "restored and removed"],
)
def test_appends_are_marked_only_for_a_route_that_can_miss_events(database, releases, is_marked):
    """These releases follow one that routes to `stock` and `billing`."""
    apply(database, shop("stock", "billing"))
    append(database, 1)
    for destinations in releases:
        apply(database, shop(*destinations.split()))
    append(database, 3)
    marks = "select count(*) from seapost.route_difference where reporter < 0"
    assert Kernel(database.connect(autocommit=True)).value(marks) == (3 if is_marked else 0)


@pytest.mark.scenario
async def test_a_restore_hides_no_missed_event(database, empty_database, tmp_path):
    """In the copy, the new code's marks and the old code's events have one transaction ID."""
    apply(database, shop("stock", "billing"))
    append(database, 1)
    apply(database, OLD)
    append(database, 2)
    shop("stock")
    append(database, 1)
    assert [one.events for one in await notes(database) if one.kind == "removed"] == [2]
    restore(database.dsn, empty_database.dsn, "--single-transaction")
    [note] = [one for one in await notes(empty_database) if one.kind == "removed"]
    assert note.events == 3
    assert "3 deliveries queued" in (await run(empty_database, tmp_path, f"{note.replay} --yes")).stdout
