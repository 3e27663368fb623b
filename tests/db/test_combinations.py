"""Features used together: replay, delays, event versions, webhooks, producer names and fallback settings."""

from datetime import timedelta

import pytest

import seapost
from seapost import runtime
from seapost.model.errors import EventConflict, InvalidSetting
from seapost.testing import FakeConsumer, run_until_idle_async
from tests.contract.test_routes_shared import event
from tests.kit import old_events
from tests.kit.clock import Clock
from tests.kit.redelivery import Jobs, archive_all, claimed, purge


def route(database, *routes):
    """Apply routes, each an event class followed by its destinations."""
    shop = seapost.Application("shop")
    for one in routes:
        shop.route(*one)
    database.route(shop)


def append(database, *events, **options):
    """Commit the events, and return their IDs."""
    with database.connect() as connection:
        return [seapost.append(connection, one, **options) for one in events]


@pytest.mark.req("RTY-07", "DLY-01")
@pytest.mark.parametrize("ordered", [False, True])
async def test_a_replay_keeps_the_delay(database, lean_kernel, ordered):
    """A new consumer does not get next month's renewal today."""
    due, clock, jobs = event("renewal.due@1"), Clock(lean_kernel.connection), await Jobs.open(database)
    route(database, (due, "mail"))
    now, later = append(database, due()), append(database, due(), not_before=clock.now + timedelta(days=30))
    route(database, (due, "mail", seapost.Destination("billing", ordered=ordered)))
    assert await jobs.run("replay", destination="billing") == 2
    assert claimed(lean_kernel, "billing") == now
    clock.advance(30 * 86_400)
    assert claimed(lean_kernel, "billing") == later


@pytest.mark.req("RTY-07")
async def test_a_replay_reports_the_versions_that_it_leaves_out(database):
    """Older versions of a routed type are counted; unrelated types are not."""
    old, new, other = event("order.placed@1"), event("order.placed@2"), event("order.shipped@1")
    route(database, (old, "mail"), (new, "mail"), (other, "mail"))
    append(database, old(), old(), new(), other())
    route(database, (new, "mail", "ledger"))
    jobs = await Jobs.open(database)
    assert (await jobs.preview("replay", destination="ledger")).skipped == {"version_not_routed": 2}
    assert await jobs.run("replay", destination="ledger") == 1


@pytest.mark.req("RTY-07")
async def test_reconcile_needs_the_database_of_a_remote_consumer(database):
    """Falling back to the outbox database would select the whole history."""
    placed = event("order.placed@1")
    route(database, (placed, "mail"))
    append(database, placed())
    await run_until_idle_async(database, FakeConsumer("mail"))
    with pytest.raises(InvalidSetting, match="SEAPOST_CONSUMER_DSN"):
        await runtime.Operator(dsn=database.dsn).redelivery.preview("reconcile", runtime.Selection(destination="mail"))


@pytest.mark.req("RTY-07", "KEY-01", "WHK-01")
async def test_a_fake_stands_in_for_an_ordered_webhook(database):
    """Its receipts are accepted, also for a redelivery that unblocks a key."""
    changed, partner = event("order.changed@1", n=(int, ...)), FakeConsumer("partner", webhook=True)
    route(database, (changed, seapost.Destination("partner", webhook=True, ordered=True)))
    append(database, *(changed(n=n) for n in range(3)), key=7, revision="next")
    partner.reject_next()
    assert (await run_until_idle_async(database, partner)).acknowledged == 0
    await (await Jobs.open(database)).run()
    assert (await run_until_idle_async(database, partner)).acknowledged == 3
    assert [one.n for one in partner.events(changed)] == [0, 1, 2]


@pytest.mark.req("APP-01")
@pytest.mark.parametrize("purged", [False, True])
def test_an_append_of_the_first_release_can_be_repeated(database, lean_kernel, tmp_path, purged):
    """Its default producer was `app`. Another explicit name or payload is still a conflict."""
    sold, clock = event("wine.sold@1", n=(int, 1), producer=(str, "estate")), Clock(lean_kernel.connection)
    route(database, (sold,))
    same = {"event_id": old_events.identifier(clock.now), "occurred_at": clock.now}
    append(database, sold(), producer="app", **same)
    if purged:
        archive_all(database, lean_kernel, clock, tmp_path)
        assert purge(database).left == 1
    with database.connect() as connection:
        assert seapost.append_many(connection, [seapost.prepare(sold(), **same)]) == 0
    with pytest.raises(EventConflict):
        append(database, sold(), producer="shop", **same)
    with pytest.raises(EventConflict):
        append(database, sold(producer="other"), **same)


@pytest.mark.req("KEY-07")
async def test_an_aggregate_has_one_counter_if_only_some_events_are_projected(database):
    """Two default producer names would number it twice and break its order."""
    noted, paid = event("order.noted@1"), event("order.paid@1")
    mail = seapost.Destination("mail", ordered=True)
    view = seapost.Destination("view", projection=seapost.ProjectionTarget("orders", "1"))
    route(database, (noted, mail), (paid, mail, view))
    appended, consumer = append(database, paid(), paid(), noted(), key=7, revision="next"), FakeConsumer("mail")
    await run_until_idle_async(database, consumer)
    assert [one.event_id for one in consumer.received] == appended


@pytest.mark.req("KEY-07")
def test_the_counter_does_not_depend_on_imports():
    """A process that has not imported the application would start again at revision 1."""
    with pytest.raises(seapost.ContractError, match="import the Application"):
        seapost.prepare(event("order.paid@1")(), key=7, revision="next")


@pytest.mark.req("REF-13")
@pytest.mark.parametrize(("flag", "kept"), [("dbname=staging", False), ("dbname=live", True)])
def test_a_dsn_argument_drops_the_direct_dsn_of_database_url(flag, kept):
    """Otherwise migrating or purging staging would act on the live database."""
    environment = {"DATABASE_URL": "postgres:///live", "SEAPOST_DATABASE_DIRECT_DSN": "dbname=live port=1"}
    settings = runtime.load_settings(environment=environment, flags={("database", "dsn"): flag})
    assert bool(settings.database.direct_dsn) is kept
