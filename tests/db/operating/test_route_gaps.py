"""The printed replay recovers every event that a route missed."""

import asyncio
import re
from datetime import UTC, datetime, timedelta

import pytest

import seapost
from seapost import runtime
from seapost.runtime.workers.route_watch import Code
from seapost.testing import run_until_idle_async
from tests.db.operating.test_route_differences import ORDERED, PAID, compare, inbox, shop, shown
from tests.kit import commands
from tests.kit.clock import Clock
from tests.kit.consumer import Ordered

OLD, NEW = shop("stock"), shop("stock", "billing")
MISSED = [("missed", "billing", ORDERED)]


def append(database, count):
    """Commit this many events."""
    with database.connect() as connection:
        for _ in range(count):
            seapost.append(connection, Ordered(do="apply"))


def apply(database, *releases):
    """Apply each on purpose."""
    for release in releases:
        runtime.apply_routes(release, database.dsn)


async def run(database, folder, line):
    """Run a printed command."""
    words, env = line.removeprefix("seapost ").split(), {"SEAPOST_DATABASE_DSN": database.dsn}
    return await asyncio.to_thread(commands.seapost, *words, folder=folder, env=env)


async def notice(database):
    """The only difference."""
    (one,) = (await runtime.Operator(database.dsn).status()).route_differences
    return one


@pytest.mark.scenario
@pytest.mark.parametrize("applications", [[NEW], []], ids=["with the application", "without"])
async def test_events_from_before_the_first_report_are_replayed(database, tmp_path, applications):
    """The producer is rolled out before the dispatcher. Neither time nor a partial replay ends the notice."""
    apply(database, OLD)
    append(database, 3)
    between = f"{datetime.now(UTC) + timedelta(milliseconds=1):%Y-%m-%dT%H:%M:%S.%fZ}"
    await compare(database, Code((), applications, ["stock", "billing"]))
    append(database, 3)
    apply(database, NEW)
    append(database, 1)
    assert (await notice(database)).events == 6
    partial = f"destination replay billing --undelivered --since {between} --case routes-missed --yes"
    assert (await run(database, tmp_path, partial)).code == 0
    Clock(database.connect(autocommit=True)).set(datetime.now(UTC) + timedelta(days=8))
    await compare(database, Code((), [NEW], ["stock", "billing"]))  # deletes old reports
    left = await notice(database)
    assert (left.kind, left.events) == ("missed", 3)
    assert "is unknown" in left.advice
    assert (await run(database, tmp_path, f"{left.replay} --yes")).code == 0
    assert await shown(database) == []
    assert (await run_until_idle_async(database, inbox("billing", Ordered))).acknowledged == 7


@pytest.mark.scenario
async def test_a_replay_of_the_type_without_its_version_ends_the_notice(database, tmp_path):
    """That of another type does not."""
    apply(database, NEW, OLD)
    append(database, 2)
    apply(database, NEW)
    for name, left in (PAID, MISSED), (ORDERED, []):
        replay = f"destination replay billing --undelivered --type {name.partition('@')[0]} --key {name} --case C --yes"
        assert (await run(database, tmp_path, replay)).code == 0
        assert await shown(database) == left


@pytest.mark.scenario
async def test_a_removal_that_no_process_saw_is_replayed_exactly(database, tmp_path):
    """Twice. The events from before the destination was added are not sent."""
    apply(database, OLD)
    append(database, 2)
    await asyncio.sleep(1)  # `--since` is in whole seconds
    apply(database, NEW)
    assert await shown(database) == []
    for _ in range(2):
        apply(database, OLD)
        append(database, 3)
        apply(database, NEW)
    missed = await notice(database)
    assert (missed.kind, missed.events) == ("missed", 6)
    assert (await run(database, tmp_path, f"{missed.replay} --tenant acme --key acme --yes")).code == 0
    assert await shown(database) == MISSED  # the other tenants still lack theirs
    assert (await run(database, tmp_path, f"{missed.replay} --yes")).code == 0
    assert await shown(database) == []
    assert (await run_until_idle_async(database, inbox("billing", Ordered))).acknowledged == 6


async def test_unwanted_events_can_be_skipped(database, tmp_path):
    """Even if that leaves nothing to send."""
    apply(database, NEW, OLD)
    append(database, 1)
    apply(database, NEW)
    assert await shown(database) == MISSED
    since = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%S.%fZ}"
    line = f"{(await notice(database)).replay} --since {since} --case routes-skip --yes"
    assert (await run(database, tmp_path, line)).code == 0
    assert await shown(database) == []


async def test_a_rename_gets_no_replay(database):
    """Neither when the dispatcher knew the name early, nor when the rename is undone."""
    apply(database, OLD)
    await compare(database, Code((), (), ["stock", "depot"]))
    for name in ("depot", "stock"):
        append(database, 1)
        apply(database, shop(name))
        assert await shown(database) == []


async def test_a_rename_that_keeps_the_consumer_misses_nothing(database):
    """Even if the producer was deployed first."""
    apply(database, shop("stock"))
    renamed = shop(seapost.Destination("depot", consumer="stock"))
    append(database, 1)
    assert await shown(database) == [("unapplied", "depot", ORDERED)]
    apply(database, renamed)
    assert await shown(database) == []


@pytest.mark.scenario
@pytest.mark.parametrize("case", ["own", "skip"])
@pytest.mark.parametrize(
    ("before", "after", "cause"),
    [
        (["stock"], ["billing"], "billing replaced stock"),
        (["stock"], ["stock", seapost.Destination("billing", ordered=True)], "billing is ordered"),
    ],
    ids=["replaced", "ordered"],
)
async def test_a_printed_replay_that_may_do_harm_asks_for_a_choice(database, tmp_path, before, after, cause, case):
    """The producer is deployed first. Either choice ends the notice, and a job that has moved leaves none."""
    apply(database, shop(*before, paid=["billing"]))
    release = shop(*after, paid=["billing"])
    append(database, 2)
    assert await shown(database) == [("unapplied", "billing", ORDERED)]
    line = f"{(await notice(database)).replay} --yes"
    apply(database, release)
    refused = await run(database, tmp_path, line)
    assert refused.code != 0
    assert cause in refused.stderr
    assert await shown(database) == ([] if "replaced" in cause else MISSED)
    choice = "--case OPS-1" if case == "own" else re.findall(r"--since \S+\s+--case routes-skip", refused.stderr)[0]
    assert (await run(database, tmp_path, f"{line} {choice}")).code == 0
    assert await shown(database) == []
    assert (await run_until_idle_async(database, inbox("billing", Ordered))).acknowledged == (2 if case == "own" else 0)


async def test_a_type_that_could_not_be_appended_gets_no_replay(database):
    """Its appends were refused, so nothing is missing."""
    apply(database, OLD)
    await compare(database, Code((), [shop("stock", paid=["stock"])], ["stock"]))
    one = await notice(database)
    assert (one.kind, one.event_type, one.replay) == ("unapplied", PAID, None)


async def test_a_newer_release_removes_a_route_that_the_older_one_declares(database):
    """Also after the older one's init container has put it back."""
    before, after = shop("stock", "billing"), shop("stock")
    apply(database, before)
    await compare(database, Code((), [before], ["stock"]))
    for release in (after, before, after):
        runtime.migrate(database.dsn, applications=[release])
    assert not runtime.apply_routes(after, database.dsn).changes
