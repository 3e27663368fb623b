"""The printed advice, run in order, clears the state after renames and restores, and applies nothing twice."""

import asyncio
from datetime import UTC, datetime, timedelta

import pytest

import seapost
from seapost.runtime import apply_routes
from tests.kit.eventually import eventually_async
from tests.kit.streams import FAST, Changed, Noted, stream

__all__ = ["stream"]

pytestmark = pytest.mark.req("STR-04")


def _serve(service, **consumers):
    """Deploy a handler for each destination, whose rows have its name as their key."""
    service.inboxes, service.values["destinations"] = [], dict.fromkeys(consumers, FAST)
    for name, consumer in consumers.items():
        service.inboxes.append(inbox := seapost.Inbox(consumer, destination=name))

        def add(inbox=inbox, name=name):
            @inbox.consumer(Changed)
            def write(transaction, event):
                transaction.execute("insert into public.applied (key, step) values (%s, %s)", (name, event.step))

        add()


async def _deploy(service, **consumers):
    """Route `Changed` to these destinations only, and serve them."""
    application = seapost.Application("books")
    application.route(Changed, *(seapost.Destination(name, consumer) for name, consumer in consumers.items()))
    await asyncio.to_thread(apply_routes, application, service.database.dsn)
    _serve(service, **consumers)


async def _follow(service, producer=None, *, until="nothing"):
    """Run the advice, except what a busy machine adds to it."""
    for command in await service.advice():
        if until in command:
            return
        if not command.startswith(("stream dismiss orders stopped", "stream dismiss orders silent")):
            code, shown = await (producer if "republish" in command else service).run(command)
            assert code == 0, (command, shown)


async def _text(service):
    return (await service.run("status"))[1]["streams"][0]["advice"]


@pytest.mark.scenario
@pytest.mark.parametrize(
    ("deployments", "expected"),
    [
        (["old", "new"], []),
        (["old", "between", "new"], []),
        (["", "old", "new"], []),
        (["old", "", "new"], [2]),
    ],
    ids=["once", "twice", "after a replay", "in two applies"],
)
async def test_a_renamed_destination_and_consumer_gets_no_history_twice(stream, deployments, expected):
    """It does get what arrived while neither name had a route."""
    shop, books = await stream.producer(), await stream.subscriber(ordered=False)
    async with shop.worker():
        for step, name in enumerate(deployments, 1):
            await _deploy(books, books="books", **({name: name} if name else {}))
            async with books.worker():
                if name and step > 1:
                    await books.reaches(state="missed")
                    assert name == "old" or "old" in await _text(books)
                    await _follow(books)
                    await books.reaches(state="ok")
                if name != "new":
                    shop.append("a", step)
                    await eventually_async(lambda step=step: step in books.applied("books"))
                await books.publishes()
    assert books.applied("new") == expected


@pytest.mark.scenario
async def test_a_rename_that_keeps_its_consumer_casts_no_doubt_on_a_new_destination(stream):
    """The former name has its successor."""
    shop, books = await stream.producer(), await stream.subscriber(ordered=False)
    async with shop.worker():
        async with books.worker():
            shop.append("a", 1)
            await books.applies(1)
            await books.publishes()
        await _deploy(books, ledger="books", search="search")
        async with books.worker():
            await books.reaches(state="missed")
            await _follow(books)
            await books.publishes()
    assert (books.applied("ledger"), books.applied("search")) == ([], [1])


@pytest.mark.scenario
@pytest.mark.parametrize("repair", ["serve", "retire", "serve, as the routes were not applied"])
async def test_events_at_a_destination_that_nothing_serves_are_not_ok(stream, repair):
    """A restore brings back the backlog of a destination's former name."""
    shop, books = await stream.producer(), await stream.subscriber(ordered=False)
    async with shop.worker():
        await books.run("destination pause books")
        async with books.worker():
            shop.append("a", 1)
            await eventually_async(lambda: books.rows("select from seapost.delivery_queue"))
        await books.run("destination resume books")
        books.restore(books.back_up())
        if "not applied" not in repair:
            await _deploy(books, ledger="books")
        _serve(books, ledger="books")
        async with books.worker():
            await books.reaches(state="unserved")
            assert books.rows("select state from seapost.stream_subscriptions") != [("unserved",)]  # for release 0.3.0
            assert (await books.run("stream status"))[0] == 7
            assert ("destination retire books" in await _text(books)) == ("not applied" not in repair)
            if repair == "retire":
                await _follow(books)
        if repair != "retire":
            _serve(books, books="books")
        async with books.worker():
            await books.publishes()
            await books.reaches(state="ok")
    assert books.applied() == ([] if repair == "retire" else [1])


@pytest.mark.scenario
@pytest.mark.req("STR-07")
async def test_a_fork_is_dismissed_while_its_destination_waits_for_history(stream):
    """The backlog has lost events, and the new ones follow them although they reuse their revisions."""
    shop, books = await stream.producer(), await stream.subscriber()
    await books.run("destination pause books")
    async with books.worker():
        async with shop.worker():
            shop.append("a", 1, kind=Noted)
            await shop.publishes()
        backup = shop.back_up()
        async with shop.worker():
            shop.append("a", 3, 4)
            await shop.publishes()
        await eventually_async(lambda: len(books.rows("select from seapost.delivery_queue")) == 2)
    shop.restore(backup)
    await stream.route(books, Changed, Noted)
    async with shop.worker(), books.worker():
        shop.append("a", 2, 5)
        await books.reaches(state="forked", held=2)
        await _follow(books, shop, until="resume")
        await eventually_async(lambda: len(books.rows("select from seapost.delivery_queue")) == 5)
        await books.reaches(state="ok", held=0, awaited=0)
        await books.run("destination resume books")
        await books.applies(5)
    assert books.applied() == [1, 3, 4, 2, 5]


@pytest.mark.scenario
@pytest.mark.req("STR-07")
async def test_republished_history_does_not_put_a_key_on_a_restored_producer_s_branch(stream):
    """So the lost branch's events that the broker still has are not late."""
    shop, books = await stream.producer(), await stream.subscriber()

    async def publish(*steps, kind=Changed):
        async with shop.worker():
            shop.append("a", *steps, kind=kind)
            await shop.publishes()

    async with books.worker():
        await publish(1)
        await publish(2, kind=Noted)
        await books.applies(1)
        await books.catches_up(stream.broker)
    backup = shop.back_up()
    await publish(3, 4)
    stream.broker.wipe()
    await publish(5, 6)
    async with shop.worker():
        await shop.run("stream republish out --subscriber other --case OPS-1 --yes")
        await shop.publishes()
    shop.restore(backup)
    await stream.route(books, Changed, Noted)
    async with shop.worker(), books.worker():
        await books.reaches(state="gap", held=2)
        await shop.run(f"stream republish out --subscriber {books.status()['subscriber']} --case OPS-1 --yes")
        await books.applies(2)
        await books.run("stream dismiss orders gaps --case OPS-1 --yes")
        await books.reaches(state="forked", late=0, held=0)
        shop.append("a", 3)
        await books.reaches(state="forked", held=1)
        await _follow(books)
        await books.applies(5)
        await books.reaches(state="ok")
    assert books.applied() == [1, 2, 5, 6, 3]


@pytest.mark.slow
@pytest.mark.req("STR-07", "DLY-02")
async def test_a_lost_cancellation_is_a_fork_without_lost_events(stream):
    """The restored producer would publish the event, so the advice says to cancel it again."""
    shop, books = await stream.producer(), await stream.subscriber()
    async with books.worker():
        async with shop.worker():
            shop.append("a", 1)
            [delayed] = shop.append("b", 2, not_before=datetime.now(UTC) + timedelta(days=1))
            await books.applies(1)
        backup = shop.back_up()
        with shop.database.connect("producer") as connection:
            assert seapost.cancel(connection, delayed)
        async with shop.worker():
            await eventually_async(lambda: books.rows("select from seapost.stream_withdrawn"))
        shop.restore(backup)
        async with shop.worker():
            shop.append("a", 3)
            await books.reaches(state="forked", forked_keys=0)
            assert "Cancel again" in await _text(books)
            await _follow(books)
            await books.reaches(state="ok")
