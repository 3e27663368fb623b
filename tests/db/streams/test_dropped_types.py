"""After `migrate`, a subscriber skips the types that its code no longer routes."""

import pytest

import seapost
from seapost.runtime.deployment.routes import apply_after_migration
from tests.kit.eventually import eventually_async
from tests.kit.streams import Changed, ChangedAgain, Noted, stream

__all__ = ["stream"]

pytestmark = pytest.mark.req("STR-08")

BOOKS = seapost.Destination("books", ordered=True)
DROPPED = "select name from seapost.stream_dropped"


def migrate(service, *events, to=BOOKS, name="books"):
    """Route only these events, and return the types that the output calls skipped. The handlers stay."""
    application = seapost.Application(name)
    for event in events:
        application.route(event, to)
    notes = apply_after_migration(application, service.database.dsn, 30).in_use.notes
    return [one.split(", which")[0].removeprefix("subscriptions skip ") for one in notes if " skip " in one]


@pytest.mark.scenario
@pytest.mark.parametrize("settings", [{}, {"event_types": ["order.changed", "order.noted"]}])
async def test_a_dropped_type_is_skipped_until_its_route_returns(stream, settings):
    """What was taken or is appended locally still arrives, and the printed commands bring the rest."""
    shop, books = await stream.producer(), await stream.subscriber(**settings)
    await stream.route(books, Changed, Noted)
    async with shop.worker(), books.worker():
        await books.run("destination pause books")
        shop.append("a", 1, kind=Noted)
        await eventually_async(lambda: books.rows("select from seapost.event"))
        assert migrate(books, Changed) == ["order.noted"]
        await books.run("destination resume books")
        shop.append("a", 2, kind=Noted)
        shop.append("b", 7, kind=Noted)
        shop.append("a", 3)
        books.append("local", 9, kind=Noted)
        await shop.publishes()
        await books.catches_up(stream.broker)
        await books.reaches(state="ok")
        assert [books.applied(key) for key in ("a", "b", "local")] == [[1, 3], [], [9]]

        assert migrate(books, Changed, Noted) == []
        await books.reaches(state="missed")
        [republish] = {one for one in await books.advice() if "republish" in one}
        assert (await shop.run(republish))[0] == 0
        await books.applies(4)
        await books.reaches(state="late", late=1, missed=[])
        assert books.applied("b") == [7]


@pytest.mark.scenario
async def test_a_type_that_is_still_needed_is_taken(stream):
    """In another version, or by another application. The last route can go too, before any event has come."""
    shop, books = await stream.producer(), await stream.subscriber()
    await stream.route(books, Changed, ChangedAgain, Noted)
    migrate(books, Noted, name="other")
    async with shop.worker(), books.worker():
        await books.reaches(state="ok")
        assert migrate(books, ChangedAgain) == []
        shop.append("a", 1)
        shop.append("a", 2, kind=Noted)
        await books.applies(2)
        assert (migrate(books), migrate(books, name="other")) == (["order.changed"], ["order.noted"])
        shop.append("a", 3, kind=ChangedAgain)
        await shop.publishes()
        await books.catches_up(stream.broker)
        assert books.applied() == [1, 2]
        migrate(books, ChangedAgain)
        await books.reaches(state="missed")
    assert migrate(shop, name="shop") == []


async def test_a_projection_keeps_its_types_until_its_last_route_goes(stream):
    """It would wait for the skipped revisions."""
    books = await stream.subscriber()
    async with books.worker():
        await books.reaches(subscriber="s0")
    view = seapost.Destination("view", projection=seapost.ProjectionTarget("view", "1"))
    migrate(books, ChangedAgain, Noted, to=view, name="view")
    assert (migrate(books, ChangedAgain, to=view, name="view"), books.rows(DROPPED)) == ([], [])
    assert (migrate(books, name="view"), books.rows(DROPPED)) == (["order.noted"], [("order.noted",)])
