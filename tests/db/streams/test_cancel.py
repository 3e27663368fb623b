"""A cancelled event leaves no gap at a stream's subscriber."""

import asyncio
from contextlib import AsyncExitStack
from datetime import UTC, datetime, timedelta

import pytest

import seapost
from seapost.runtime import apply_routes
from tests.kit.eventually import eventually_async
from tests.kit.streams import FAST, Changed, Noted, stream

__all__ = ["stream"]


@pytest.mark.scenario
@pytest.mark.req("DLY-02")
@pytest.mark.parametrize(("ordered", "is_relayed"), [(False, False), (True, False), (True, True)])
async def test_a_subscriber_passes_over_a_cancelled_revision(stream, ordered, is_relayed):
    """Also its projection, which may already have the next one. The key needs escapes in JSON."""
    shop, books, key = await stream.producer(ordered=ordered), await stream.subscriber(), 'é\\u"'
    services = [shop, books]
    if is_relayed:
        services.append(await stream.subscriber())
        await stream.publish(services[-1], out="relayed")
        books.values["subscriptions"] = {"relayed": books.values["subscriptions"]["orders"]}
    steps = seapost.Projection(
        "steps", "1", consumer="view", tables=("public.steps",), migration="create table public.steps (step int)"
    )

    @steps.on(Changed)
    def apply(transaction, event, _context):
        transaction.execute("insert into public.steps values (%s)", (event.step,))

    with books.database.connect() as connection:
        steps.register(connection, actor="operator")
        connection.execute("grant all on public.steps to public")
    application = seapost.Application("books")
    application.route(Changed, seapost.Destination("view", projection=steps.target))
    await asyncio.to_thread(apply_routes, application, books.database.dsn)
    books.inboxes, books.values["destinations"] = [steps.inbox], {"view": FAST}
    books.values["consumer"] = {"dsn": books.database.dsn}

    async def has(query, expected):
        await eventually_async(lambda: books.rows(query) == expected, what=query, deadline_seconds=15)

    shop.append(key, 1)
    [delayed] = shop.append(key, 2, not_before=datetime.now(UTC) + timedelta(days=1))
    shop.append(key, 3)
    async with AsyncExitStack() as stack:
        for service in services:
            await stack.enter_async_context(service.worker())
        await has("select step from public.steps", [(1,)])
        await has("select count(*) from seapost.event", [(1 if ordered else 2,)])
        with shop.database.connect("producer") as connection:
            assert seapost.cancel(connection, delayed)
        await has("select step from public.steps order by 1", [(1,), (3,)])
        await services[-1].catches_up(stream.broker)
        await books.reaches(*books.values["subscriptions"], state="ok" if ordered else "unordered")


@pytest.mark.scenario
@pytest.mark.req("DLY-02")
async def test_a_relay_does_not_reveal_the_key_of_a_type_that_it_keeps(stream):
    """It relays only `Changed`."""
    shop, relay, books = await stream.producer(), await stream.subscriber(), await stream.subscriber()
    await stream.publish(relay, out="relayed")
    books.values["subscriptions"] = {"relayed": books.values["subscriptions"]["orders"]}
    [private], [public] = shop.append("a", 1, kind=Noted), shop.append("b", 1)
    with shop.database.connect("producer") as connection:
        assert all(seapost.cancel(connection, one) for one in (private, public))
    async with shop.worker(), relay.worker(), books.worker():
        assert await eventually_async(lambda: books.rows("table seapost.stream_withdrawn")) == [(public,)]


@pytest.mark.req("DLY-02")
async def test_a_replay_lists_the_cancelled_revisions_again(stream):
    """For a subscriber that begins after the broker has dropped the first manifests."""
    shop = await stream.producer()
    shop.append("a", 1)
    cancelled = shop.append("a", 2, 3)
    [last] = shop.append("a", 4)
    with shop.database.connect("producer") as connection:
        assert all(seapost.cancel(connection, one) for one in cancelled)
    async with shop.worker():
        await shop.publishes()
        await eventually_async(lambda: not shop.rows("select from seapost.stream_cancellation"))
    assert (await shop.run(f"destination replay out --event {last} --case OPS-1 --yes"))[0] == 0
    assert shop.rows("select event_id from seapost.stream_cancellation order by 1") == [(one,) for one in cancelled]
