"""Code that differs from the active routes is named, with the replay that recovers what was missed."""

import asyncio
from datetime import UTC, datetime

import pytest

import seapost
from seapost import runtime
from seapost.console import Access, create_console
from seapost.database.pool import open_pool
from seapost.runtime.workers.route_watch import Code, route_watch
from seapost.telemetry import logging, metrics
from seapost.testing import run_until_idle_async
from tests.kit import commands
from tests.kit.clock import Clock
from tests.kit.console import TOKEN, client
from tests.kit.consumer import Ordered, Paid
from tests.kit.eventually import eventually_async
from tests.kit.telemetry import values

ORDERED, PAID = Ordered.event_type, Paid.event_type
REFRESHED = "seapost_metrics_refresh_success"


def shop(*destinations, paid=()):
    """A release that routes `Ordered` to these destinations."""
    application = seapost.Application("shop")
    application.route(Ordered, *destinations)
    if paid:
        application.route(Paid, *paid)
    return application


def inbox(name, *events):
    """An inbox with handlers that do nothing."""
    made = seapost.Inbox(name)
    for event in events:
        made.consumer(event)(lambda _transaction, _event: None)
    return made


async def compare(database, code):
    """Compare once, with the role that such a process has; return the process's metrics."""
    role = "seapost_dispatcher" if code.destinations else "seapost_consumer"
    async with open_pool(database.dsn, part="test", role=role) as pool, route_watch(pool, code):
        await eventually_async(lambda: values(metrics.exposition(), REFRESHED, collector="routes") == [1])
        return metrics.exposition()


async def shown(database):
    """The differences in the status."""
    status = await runtime.Operator(database.dsn).status()
    return [(one.kind, one.destination, one.event_type) for one in status.route_differences]


@pytest.mark.scenario
async def test_an_unapplied_route_is_named_until_its_events_are_replayed(database, tmp_path, capsys):
    """In the log, a metric, `status`, `doctor` and the console. The printed command sends just the missed events."""

    async def run(line):
        env = {"SEAPOST_DATABASE_DSN": database.dsn}
        return await asyncio.to_thread(commands.seapost, *line.split(), folder=tmp_path, env=env)

    def append(count):
        with database.connect() as connection:
            for _ in range(count):
                seapost.append(connection, Ordered(do="apply"))

    runtime.apply_routes(shop("stock"), database.dsn)
    logging.configure()
    exported = await compare(database, Code(applications=[shop("stock", "billing")], destinations=["stock"]))
    append(3)
    logging.configure()  # flushes
    assert "seapost destination replay billing" in capsys.readouterr().err
    assert values(exported, "seapost_route_differences", destination="billing", state="unapplied") == [1]
    sentence = f"A process routes {ORDERED} events to billing, but the database does not"
    assert sentence in (await run("status")).stdout
    assert sentence in (await run("doctor --json")).stdout
    async with client(create_console(database.dsn, access=Access(token=TOKEN))) as browser:
        assert sentence in (await browser.get("/")).text
        assert sentence not in (await browser.get("/destinations/stock")).text

    runtime.apply_routes(shop("stock", "billing"), database.dsn)
    append(1)
    (missed,) = (await run("status --json")).document["routeDifferences"]
    assert missed["kind"] == "missed"
    async with client(create_console(database.dsn, access=Access(token=TOKEN))) as browser:
        assert "seapost destination replay billing" in (await browser.get("/destinations/billing")).text
    assert (await run(missed["replay"].removeprefix("seapost ") + " --yes")).code == 0
    assert await shown(database) == []
    assert (await run_until_idle_async(database, inbox("billing", Ordered))).acknowledged == 4


async def test_a_difference_ends_with_its_process_or_with_a_timely_apply(database):
    """No event was appended in between, so nothing was missed."""
    runtime.apply_routes(shop("stock"), database.dsn)
    clock, code = Clock(database.connect(autocommit=True)), Code((), [shop("stock", "billing")], ["stock"])
    clock.set(datetime.now(UTC))
    await compare(database, code)
    clock.advance(61)
    assert await shown(database) == []
    await compare(database, code)
    assert await shown(database) == [("unapplied", "billing", ORDERED)]
    runtime.apply_routes(shop("stock", "billing"), database.dsn)
    assert await shown(database) == []


ACTIVE = shop("stock", paid=["mail"])
CASES = {
    "the same": (Code([inbox("stock", Ordered)], [ACTIVE], ["stock", "mail"]), []),
    "a removed route drains": (Code([inbox("former", Ordered)], [ACTIVE], ["former"]), []),
    "an older release": (Code((), [shop("stock")], ["stock"]), [("undeclared", "mail", PAID)]),
    "a replaced destination": (
        Code((), [shop("depot", paid=["mail"])], ["mail"]),
        [("unapplied", "depot", ORDERED), ("undeclared", "stock", ORDERED)],
    ),
    "ordering": (
        Code((), [shop(seapost.Destination("stock", ordered=True), paid=["mail"])], ["mail"]),
        [("changed", "stock", "")],
    ),
    "a limit per tenant": (
        Code((), [shop(seapost.Destination("stock", tenant_concurrency=2), paid=["mail"])], ["mail"]),
        [("changed", "stock", "")],
    ),
    "handlers": (
        Code([inbox("stock", Paid)], (), ["stock"]),
        [("unhandled", "stock", ORDERED), ("unrouted", "stock", PAID)],
    ),
    "a destination": (Code((), (), ["search"]), [("unrouted", "search", "")]),
    "a receiver": (Code([inbox("stock", Ordered, Paid)]), [("unrouted", "stock", PAID)]),
}


@pytest.mark.scenario
async def test_each_kind_of_difference(database):
    """Reports expire between the cases."""
    clock = Clock(database.connect(autocommit=True))
    for release in (shop("stock", "former"), ACTIVE):
        runtime.apply_routes(release, database.dsn)
    for name, (code, expected) in CASES.items():
        clock.advance(61)
        await compare(database, code)
        assert await shown(database) == expected, name


def append_one(database):
    """Append as a web process does."""
    with database.connect() as connection:
        seapost.append(connection, Ordered(do="apply"))


async def test_an_appender_reports_only_what_misses_events(database):
    """Also a second application. Not a type that cannot be appended, or an application that is empty here."""
    runtime.apply_routes(shop("stock"), database.dsn)
    runtime.apply_routes(seapost.Application("warehouse"), database.dsn)
    shop("stock", paid=["billing"])
    seapost.Application("warehouse").route(Ordered, "packing")
    seapost.Application("analytics").route(Ordered, "facts")
    append_one(database)
    assert await shown(database) == [("unapplied", "facts", ORDERED)]


async def test_the_application_at_the_other_end_of_a_stream_is_no_difference(database):
    """One side imports the other's module for its event classes."""
    runtime.apply_routes(shop(seapost.Destination("orders", publish_only=True)), database.dsn)
    seapost.Application("billing").route(Ordered, "books")
    append_one(database)
    assert await shown(database) == []


async def test_a_report_fails_no_serializable_commit(database):
    """Concurrent appends would otherwise read the rows that each other insert."""
    runtime.apply_routes(shop("stock"), database.dsn)
    connections = [database.connect() for _ in range(3)]
    for connection in connections:
        shop("stock", "billing")  # makes the comparison due
        connection.execute("set transaction isolation level serializable")
        seapost.append(connection, Ordered(do="apply"))
    for connection in connections:
        connection.commit()
    assert await shown(database) == [("unapplied", "billing", ORDERED)]


async def test_a_former_route_that_is_still_in_use_stays_reported(database):
    """An old pod has removed it, and the only process that has it appends rarely."""
    clock = Clock(database.connect(autocommit=True))
    clock.set(datetime.now(UTC))
    for release in (shop("stock", "billing"), shop("stock")):
        runtime.apply_routes(release, database.dsn)
    shop("stock", "billing")
    clock.advance(3_600)
    append_one(database)
    clock.advance(3_000)
    assert await shown(database) == [("unapplied", "billing", ORDERED)]


async def test_an_appender_that_goes_idle_stays_reported(database):
    """A dispatcher with the old code exports it. Old code with a removed route is forgotten after a minute."""
    clock = Clock(database.connect(autocommit=True))
    clock.set(datetime.now(UTC))
    runtime.apply_routes(shop("stock", "mail"), database.dsn)
    runtime.apply_routes(old := shop("stock"), database.dsn)
    shop("stock", "mail", "billing")
    append_one(database)
    assert await shown(database) == [("unapplied", "billing", ORDERED), ("unapplied", "mail", ORDERED)]
    clock.advance(3_600)
    exported = await compare(database, Code(applications=[old], destinations=["stock"]))
    assert values(exported, "seapost_route_differences", destination="billing", state="unapplied") == [1]
    assert await shown(database) == [("unapplied", "billing", ORDERED)]
