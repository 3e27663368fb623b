"""Services that share a database and a stream each get what their own settings ask for."""

import asyncio
from copy import copy

import pytest

import seapost
from seapost.runtime import Operator, apply_routes
from tests.kit.eventually import eventually_async
from tests.kit.streams import Changed, Noted, stream

__all__ = ["stream"]

pytestmark = pytest.mark.req("STR-08")


async def beside(first, name: str, **settings):
    """A service in the same database. Its inbox handles both types, and writes their steps under its name."""
    service, application, inbox = copy(first), seapost.Application(name), seapost.Inbox(name)

    async def write(transaction, event):
        await transaction.execute("insert into public.applied (key, step) values (%s, %s)", (name, event.step))

    for event in (Changed, Noted):
        application.route(event, seapost.Destination(name, ordered=True))
        inbox.consumer(event)(write)
    await asyncio.to_thread(apply_routes, application, first.database.dsn)
    own = first.values["subscriptions"]["orders"] | {"subscriber": name, "destinations": [name]} | settings
    service.inboxes, service.values = [inbox], {"subscriptions": {"orders": own}}
    return service


async def shows(service, state: str):
    """Wait for this state in `status`, and for the service's own settings to be stored."""

    async def find():
        own = service.values["subscriptions"]["orders"]
        query = "select subscriber, event_types, serves from seapost.stream_subscribers where is_running"
        if (own["subscriber"], own.get("event_types", []), service.inboxes[0].name) not in service.rows(query):
            return None
        return [one for one in (await Operator(service.database.dsn).status()).streams if one.state == state]

    return (await eventually_async(find))[0]


@pytest.mark.scenario
@pytest.mark.parametrize(("name", "state"), [("mail", "ok"), ("books", "disagreement")])
async def test_each_gets_its_own_types_although_it_was_stopped(stream, name, state):
    """And not the other's, though both route them. One name for both is reported."""
    shop, shared = await stream.producer(), await stream.subscriber()
    books = await beside(shared, "books", event_types=["order.changed"])
    mail = await beside(shared, "mail", event_types=["order.noted"], subscriber=name)
    async with shop.worker():
        async with books.worker():
            await shows(books, "ok")
        async with mail.worker():
            await shows(mail, state)
            shop.append("a", 1)
            shop.append("a", 2, kind=Noted)
            await shared.applies(1)
            async with books.worker():
                shop.append("a", 3, kind=Noted)
                shop.append("a", 4)
                await shared.applies(4)
                await shared.publishes()
                await shows(books, state)
    assert (shared.applied("books"), shared.applied("mail")) == ([1, 4], [2, 3])


@pytest.mark.scenario
@pytest.mark.parametrize("name", ["books", "renamed"])
async def test_narrower_settings_apply_after_the_rollout(stream, name):
    """Under another name they could be a second service's, so the operator decides."""
    shop, shared = await stream.producer(), await stream.subscriber()
    old, new = (
        await beside(shared, "books"),
        await beside(shared, "books", event_types=["order.noted"], subscriber=name),
    )
    async with shop.worker():
        async with old.worker():
            await shows(old, "ok")
            async with new.worker():
                await shows(new, "disagreement" if name == "books" else "ok")
                shop.append("a", 1)
                await shared.applies(1)
        async with new.worker():
            if name == "renamed":
                assert "books (stopped) has event_types = []" in (await shows(new, "disagreement")).advice
                assert (await new.run("stream dismiss orders disagreement --case OPS-1 --yes"))[1]["dismissed"] == 1
            await shows(new, "ok")
            shop.append("a", 2)
            shop.append("a", 3, kind=Noted)
            await shared.applies(2)
    assert shared.applied() == [1, 3]


@pytest.mark.scenario
async def test_a_republication_for_either_name_repairs_a_loss(stream, capsys):
    """A later subscriber that asks for an earlier start is told that it does not get it."""
    shop, shared = await stream.producer(), await stream.subscriber()
    books, mail = await beside(shared, "books", start="2020-01-01"), await beside(shared, "mail", start="beginning")
    async with shop.worker():
        shop.append("a", 1)
        await shop.publishes()
        stream.broker.wipe()
        async with books.worker():
            await shows(books, "gap")
            async with mail.worker():
                await shows(mail, "gap")
                assert "start has no effect" in capsys.readouterr().err
                await shop.run("stream republish out --subscriber books --case OPS-1 --yes")
                await shared.applies(2)
    assert shared.applied("books") == shared.applied("mail") == [1]
