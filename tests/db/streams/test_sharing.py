"""Several producers and subscribers on one stream: what each takes, whom it expects, and whose republication it is."""

import pytest

from tests.kit.eventually import eventually_async
from tests.kit.streams import Changed, Noted, has_step, stream

__all__ = ["stream"]

JOB = "--case OPS-1 --yes"


@pytest.mark.scenario
@pytest.mark.req("STR-08")
async def test_a_database_that_publishes_and_subscribes_sends_nothing_back(stream):
    """Without `event_types` it handles the other producer's events too, and warns."""
    shop, unsure = await stream.producer(), await stream.subscriber()
    exact = await stream.subscriber(event_types=["order.noted"])
    for service in (unsure, exact):
        await stream.route(service, Changed, Noted)
        await stream.publish(service, out="orders")
    async with shop.worker(), unsure.worker(), exact.worker():
        shop.append("a", 1)
        shop.append("a", 2, kind=Noted)
        await unsure.applies(2)
        await exact.applies(1)
        await unsure.publishes()
        await unsure.reaches(state="ok", ambiguous_types=["order.changed"])
        await exact.reaches(state="ok", ambiguous_types=[], awaited=0)
        [shown] = (await unsure.run("status"))[1]["streams"]
    assert "subscriptions.orders.event_types" in shown["advice"]
    assert (exact.applied(), sum(map(has_step(1), stream.broker.messages))) == ([2], 1)


@pytest.mark.scenario
@pytest.mark.req("STR-08")
@pytest.mark.parametrize(
    ("scope", "problem"),
    [
        ({"event_types": ["order.chnaged"]}, "event_types: order.chnaged has no route"),
        ({"destinations": ["books", "other", "mail"]}, "destinations: no event type that it takes is routed to mail"),
        ({"destinations": ["books"]}, "destinations: order.changed cannot be kept from other, which gets it from the"),
    ],
)
async def test_intake_takes_nothing_while_its_scope_and_the_routes_disagree(stream, capsys, scope, problem):
    """The events wait in the broker until the setting is right."""
    shop, books = await stream.producer(), await stream.subscriber(**scope)
    await stream.publish(books, other="elsewhere")
    books.rows("select from seapost.stream_subscribe_v1('shipments', 's', 'beginning', '1 h', true)")
    shop.append("a", 1)
    async with shop.worker():
        async with books.worker():
            await eventually_async(lambda: f"subscriptions.orders.{problem}" in capsys.readouterr().err)
        assert not books.rows("select from seapost.event")
        books.values["subscriptions"]["orders"] |= {"event_types": [], "destinations": ["books", "other"]}
        async with books.worker():
            await books.applies(1)


@pytest.mark.scenario
@pytest.mark.req("STR-04")
async def test_an_expected_producer_that_was_never_heard_is_silent(stream):
    """A producer has the name of its application, unless it sets another."""
    shop, west = await stream.producer(), await stream.producer()
    west.values["destinations"]["out"]["stream_producer"] = "west"
    books = await stream.subscriber(producers=["shop", "west"])
    async with shop.worker(), books.worker():
        await books.reaches(state="silent", unheard_producers=["west"])
        assert (await books.run("stream status"))[0] == 7
        async with west.worker():
            await books.reaches(state="ok", producers=2)


@pytest.mark.scenario
@pytest.mark.req("STR-05")
async def test_history_survives_the_rename_of_a_destination(stream):
    """A new subscriber misses it even before the new name has published. A type that lost its route is reported."""
    shop, books = await stream.producer(), await stream.subscriber()
    async with shop.worker():
        shop.append("a", 1, 2)
        shop.append("a", 3, kind=Noted)
        await shop.publishes()
    del shop.values["destinations"]["out"]
    await stream.publish(shop, bus="orders")
    stream.broker.wipe()
    async with shop.worker(), books.worker():
        await books.reaches(state="gap", producers=1)
        shop.append("a", 4)
        await books.reaches(held=1)
        code, done = await shop.run(f"stream republish bus {JOB}")
        assert (code, done["events"], done["leftOut"]) == (8, 3, {"not_matched": 1})
        await books.applies(3)
        await books.reaches(state="ok", producers=1, held=0, awaited=0)
    assert books.applied() == [1, 2, 4]


@pytest.mark.scenario
@pytest.mark.req("STR-05")
async def test_a_republication_for_one_subscriber_leaves_the_others_alone(stream):
    """Another one cannot start while its events are queued, because it would skip them."""
    shop, books, search = await stream.producer(), await stream.subscriber(), await stream.subscriber()
    async with shop.worker():
        for step in (1, 2):
            shop.append("a", step)
            await shop.publishes()
    stream.broker.wipe()
    async with books.worker(), search.worker():
        async with shop.worker():
            for service in (books, search):
                await service.reaches(state="gap")
        await books.run(f"stream dismiss orders gaps {JOB}")
        assert (await shop.run((await search.advice())[0]))[0] == 0
        code, refusal = await shop.run(f"stream republish out {JOB}")
        assert code != 0
        assert "a republication for s2 is under way" in str(refusal)
        async with shop.worker():
            await search.applies(2)
            await shop.publishes()
            await books.catches_up(stream.broker)
            for service in (books, search):
                await service.reaches(state="ok", awaited=0, held=0)
    assert (books.applied(), search.applied()) == ([], [1, 2])


async def test_a_handler_without_a_route_is_reported(stream):
    """Intake skips the events of its type, although the database has never heard of it."""
    books = await stream.subscriber()
    books.inboxes[0].consumer(Noted)(lambda _transaction, _event: None)
    query = "select kind, event_type from seapost.delivery_set_differences_v2()"
    async with books.worker():
        assert await eventually_async(lambda: books.rows(query)) == [("unrouted", "order.noted@1")]
