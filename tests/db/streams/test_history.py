"""A subscriber notices history that it or a destination lacks, and the printed commands clear the state."""

import asyncio
import io
from contextlib import redirect_stdout
from datetime import UTC, datetime

import pytest

import seapost
from seapost.cli import main
from seapost.model.streams import SubscriptionStatus
from seapost.runtime import apply_routes
from tests.kit.eventually import eventually_async
from tests.kit.streams import FAST, Changed, Noted, has_step, stream

__all__ = ["stream"]

pytestmark = pytest.mark.req("STR-04")

STATES = "select exact_state, state from seapost.stream_subscriptions"


async def _route_search(books, name="search"):
    """A second destination, whose rows have the key `search`."""
    application, inbox = seapost.Application("search"), seapost.Inbox("search", destination=name)
    application.route(Changed, seapost.Destination(name, "search", ordered=True))

    @inbox.consumer(Changed)
    def write(transaction, event):
        transaction.execute("insert into public.applied (key, step) values ('search', %s)", (event.step,))

    books.inboxes[1:], books.values["destinations"] = [inbox], {"books": FAST, name: FAST}
    await asyncio.to_thread(apply_routes, application, books.database.dsn)


SEARCH = seapost.Application("search")
SEARCH.route(Changed, seapost.Destination("search"))


@pytest.mark.scenario
async def test_migrate_with_an_application_prints_the_history_that_its_route_misses(stream):
    """The operator sees the command while deploying."""
    shop, books = await stream.producer(), await stream.subscriber()
    async with shop.worker(), books.worker():
        shop.append("a", 1)
        await books.applies(1)
    with redirect_stdout(io.StringIO()) as out:
        code = await asyncio.to_thread(
            main.run, ["migrate", "--app", f"{__name__}:SEARCH", "--dsn", books.database.dsn]
        )
    assert code == 0
    assert "Run `seapost destination replay search --undelivered" in " ".join(out.getvalue().split())


def test_the_pause_comes_before_the_repair_of_a_gap():
    """That repair brings a part of the missed history, which a running destination would apply first."""
    missed = {"type": "a@1", "destination": "books", "skipped": True, "ordered": True, "since": "2026-01-01T00:00:00Z"}
    status = SubscriptionStatus("s", "b", "gap", None, datetime.now(UTC), *[0] * 10, None, missed=[missed])
    commands = [one.split()[2] for one in status.advice.split("`")[1::2]]
    assert commands == ["pause", "republish", "dismiss", "republish", "resume", "dismiss"]


@pytest.mark.scenario
@pytest.mark.parametrize("is_wanted", [True, False])
async def test_a_new_destination_misses_what_its_database_has_taken(stream, is_wanted):
    """A replay of only a part does not end that, and a rename does not begin it again."""
    shop, books = await stream.producer(), await stream.subscriber()
    async with shop.worker():
        async with books.worker():
            shop.append("a", 1, 2)
            await books.applies(2)
        await _route_search(books)
        async with books.worker():
            await books.reaches(state="missed")
            await eventually_async(lambda: books.rows(STATES) == [("missed", "gap")], what="a state of release 0.3.0")
            await books.run(f"destination replay search --since {datetime.now(UTC).isoformat()} --case OPS-1 --yes")
            assert (await books.run("stream status"))[0] == 7
            advice = await books.advice()  # on a busy machine, also for `stopped` or `silent`
            pause, replay, resume, dismiss = [one for one in advice if "destination" in one or "missed" in one]
            await books.run(pause)
            shop.append("a", 3)
            await books.applies(3)
            assert [(await books.run(one))[0] for one in (replay if is_wanted else dismiss, resume)] == [0, 0]
            await books.applies(6 if is_wanted else 4)
            await books.reaches(state="ok")
    await _route_search(books, "index")
    assert (books.applied("search"), books.status()["missed"]) == ([1, 2, 3] if is_wanted else [3], [])


@pytest.mark.scenario
@pytest.mark.req("STR-08")
async def test_a_destination_that_is_not_listed_gets_only_local_events(stream):
    """Once it is listed, it misses the others."""
    shop, books = await stream.producer(), await stream.subscriber(destinations=["books"])
    await _route_search(books)
    async with shop.worker():
        async with books.worker():
            shop.append("a", 1, 2)
            await books.applies(2)
            books.append("a", 3)
            await books.applies(4)
            await books.reaches(state="ok")
            assert (books.applied("a"), books.applied("search")) == ([1, 2, 3], [3])
            assert not books.rows("select * from seapost.audit_places")
            assert [(await books.run(line))[0] for line in ("status", "redelivery list")] == [0, 0]
        books.values["subscriptions"]["orders"]["destinations"] = ["books", "search"]
        async with books.worker():
            await books.reaches(state="missed")
            shop.append("b", 4)
            await books.applies(6)
            assert (await books.run((await books.advice())[1]))[0] == 0
            await books.applies(8)
            await books.reaches(state="ok")
    assert books.applied("search") == [3, 4, 1, 2]


@pytest.mark.scenario
async def test_a_type_that_was_skipped_is_missed_once_it_has_a_route(stream):
    """A partial republication leaves the rest missed, and one that the broker loses is a gap."""
    shop, books = await stream.producer(), await stream.subscriber()
    async with shop.worker():
        async with books.worker():
            for step in (1, 2, 3):
                middle = datetime.now(UTC)
                shop.append(f"k{step}", step, kind=Noted)
                await shop.publishes()
            await books.catches_up(stream.broker)
            await books.reaches(state="ok", missed=[])
        await stream.route(books, Changed, Noted)
        async with books.worker():
            await books.reaches(state="missed")
            await shop.run(f"stream republish out --since {middle.isoformat()} --case OPS-1 --yes")
            await books.applies(1)
            await shop.publishes()
            await books.catches_up(stream.broker)
            await books.reaches(state="missed", awaited=0)
            stream.broker.drops = has_step(2)
            assert (await shop.run((await books.advice())[1]))[0] == 0
            await shop.publishes()
            await books.reaches(state="gap", missing_events=1, missed=[])
            stream.broker.drops = lambda _: False
            assert (await shop.run((await books.advice())[0]))[0] == 0
            await books.applies(3)
            await books.reaches(state="ok", awaited=0, held=0)
    assert books.applied() == [3, 1, 2]


@pytest.mark.scenario
@pytest.mark.parametrize("incident", ["ended", "restored", "restored, and the broker keeps no time"])
async def test_now_applies_only_once(stream, incident):
    """Events from before the first start stay skipped."""
    shop, books = await stream.producer(), await stream.subscriber(start="now")
    backup, stream.broker.keeps_starts = books.back_up(), incident == "restored"
    async with shop.worker():
        shop.append("a", 1)
        await shop.publishes()
        async with books.worker():
            await books.reaches(producers=1)
            shop.append("a", 2)
            await books.applies(1)
        start = books.status()["start_at"]
        shop.append("a", 3)
        await shop.publishes()
        if incident == "ended":
            stream.server.drop(backup)
            await books.reaches(state="stopped")
            assert (await books.run((await books.advice())[0]))[0] == 0
        else:
            books.restore(backup)
        if "no time" in incident:
            async with books.worker():
                await books.reaches(state="start_unknown", producers=0)
            books.values["subscriptions"]["orders"]["start"] = start
        async with books.worker():
            await books.applies(2)
            await books.reaches(state="ok", start_at=start, held=0)
    assert books.applied() == [2, 3]


@pytest.mark.scenario
@pytest.mark.req("STR-07")
@pytest.mark.parametrize("was_ordered", [False, True])
async def test_a_replay_keeps_a_restored_producer_s_events_after_those_that_it_lost(stream, was_ordered):
    """They reuse lower revisions. So does one that joins the backlog during the pause."""
    shop, books = await stream.producer(), await stream.subscriber(ordered=was_ordered)
    backup = shop.back_up()
    async with books.worker():
        async with shop.worker():
            shop.append("a", 3, 4)
            await books.applies(2)
            await books.publishes()
        shop.restore(backup)
        async with shop.worker():
            shop.append("a", 1)
            await books.reaches(state="forked", held=int(was_ordered))
            await books.run((await books.advice())[0])
            await books.applies(3)
    await _route_search(books)
    async with shop.worker(), books.worker():
        await books.reaches(state="missed")
        pause, replay, resume = [one for one in await books.advice() if one.startswith("destination")]
        await books.run(pause)
        shop.append("a", 2)
        await books.applies(4)
        for command in (replay, resume):
            await books.run(command)
        await books.applies(8)
    assert books.applied("search") == [3, 4, 1, 2]
    assert not was_ordered or books.applied("a") == [3, 4, 1, 2]


async def test_the_view_of_subscriptions_is_too_cheap_for_jit_compilation(stream):
    """A monitoring query has the server's default settings, and new tables have no statistics."""
    [([plan],)] = (await stream.subscriber()).rows("explain (format json) table seapost.stream_subscriptions")
    assert plan["Plan"]["Total Cost"] < 100_000


@pytest.mark.scenario
async def test_an_unknown_start_can_be_given_up(stream):
    """Intake then begins without a restart."""
    shop, books = await stream.producer(), await stream.subscriber(start="now", subscriber="books")
    await stream.broker.subscribe("books", "beginning")
    async with shop.worker(), books.worker():
        await books.reaches(state="start_unknown")
        shop.append("a", 1)
        assert (await books.run((await books.advice())[0]))[0] == 0
        await books.applies(1)
        await books.reaches(state="ok")


@pytest.mark.scenario
async def test_an_ended_subscription_frees_the_keys_of_other_streams(stream):
    """Until then they are `blocked`. If it returns, it misses the events that it had held."""
    shop, other, books = await stream.producer(), await stream.producer(), await stream.subscriber()
    await stream.publish(other, out="shipments")
    subscriptions = books.values["subscriptions"]
    stream.broker.drops = has_step(1)
    async with shop.worker(), other.worker():
        async with books.worker():
            shop.append("a", 1, 2)
            await books.reaches(state="gap", held=1)
        stream.broker.drops = lambda _: False
        books.values["subscriptions"] = {"shipments": subscriptions["orders"]}
        async with books.worker():
            other.append("a", 3)
            await books.reaches("shipments", state="blocked", blocked_by=["orders"])
            await books.reaches(is_stopped=True)
            assert (await books.run((await books.advice())[-1]))[0] == 0
            await books.applies(1)
            await books.reaches("shipments", state="ok", held=0)
        books.values["subscriptions"] = subscriptions
        async with books.worker():
            await books.reaches(state="missed")
            await shop.run((await books.advice())[1])
            await books.reaches(state="late", late=2)
    assert books.applied() == [3]


@pytest.mark.scenario
async def test_a_relay_s_gap_shows_downstream(stream):
    """Two databases that relay to each other recover too."""
    shop, relay, books = await stream.producer(), await stream.subscriber(), await stream.subscriber()
    await stream.publish(relay, out="relayed")
    await stream.publish(books, out="orders")
    books.values["subscriptions"] = {"relayed": books.values["subscriptions"]["orders"]}
    stream.broker.drops = has_step(2)
    async with shop.worker(), relay.worker(), books.worker():
        shop.append("a", 1, 2)
        await relay.reaches(state="gap")
        await books.reaches("relayed", state="upstream", upstream=["orders"])
        stream.broker.drops = lambda _: False
        await shop.run((await relay.advice())[0])
        await books.applies(2)
        await books.reaches("relayed", state="ok")
        await relay.reaches(state="ok")


@pytest.mark.scenario
async def test_a_relay_s_own_unserved_destination_does_not_show_downstream(stream):
    """The relayed events are complete."""
    shop, relay, books = await stream.producer(), await stream.subscriber(), await stream.subscriber()
    await stream.publish(relay, out="relayed")
    await asyncio.to_thread(apply_routes, SEARCH, relay.database.dsn)
    books.values["subscriptions"] = {"relayed": books.values["subscriptions"]["orders"]}
    async with shop.worker(), relay.worker(), books.worker():
        shop.append("a", 1)
        await books.applies(1)
        await relay.reaches(state="unserved")
        query = "select seapost.stream_upstream('out', 'relayed')"
        await eventually_async(lambda: relay.rows(query) == [([],)], what="no problem to pass on")


@pytest.mark.scenario
async def test_unordered_ends_with_the_producer_s_next_heartbeat(stream):
    """No event is needed."""
    shop, books = await stream.producer(ordered=False), await stream.subscriber()
    async with books.worker():
        async with shop.worker():
            shop.append("a", 1)
            await books.reaches(state="unordered")
        await stream.publish(shop, out="orders")
        async with shop.worker():
            await books.reaches(state="ok")
