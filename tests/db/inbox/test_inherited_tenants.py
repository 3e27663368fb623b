"""An event that a handler appends has the handled event's tenant, and never another's."""

import json
from contextlib import suppress
from uuid import uuid4

import pytest
from sqlalchemy import event as events
from sqlalchemy import text
from sqlalchemy.orm import sessionmaker

import seapost
from seapost.adapters.sqlalchemy import SessionTransactions, append
from seapost.testing import run_until_idle
from tests.kit.drivers.sqlalchemy_drivers import engine_of

pytestmark = pytest.mark.req("DLV-25")

OWNERS = ["default", "acme", "globex"] * 8


class Placed(seapost.Event, type="order.placed@1"):
    """Names the tenant with which the test appends it."""

    owner: str


class Invoiced(seapost.Event, type="order.invoiced@1"):
    """Names the tenant that it should have."""

    owner: str


def follow_ups(database, billing, owners=OWNERS):
    """Handle an order of each owner, and return the owner and the stored tenant of each invoice."""
    shop = seapost.Application("shop")
    shop.route(Placed, billing)
    shop.route(Invoiced, "elsewhere")
    database.route(shop)
    with database.connect() as connection:
        for owner in owners:
            seapost.append(connection, Placed(owner=owner), tenant=owner)
    assert run_until_idle(database, billing).acknowledged == len(owners)
    stored = database.connect().execute("select envelope from seapost.event where event_type = 'order.invoiced@1'")
    return sorted(
        (one["payload"]["owner"], one["tenant"]["tenantId"]) for one in (json.loads(row[0]) for row in stored)
    )


def own(owners=OWNERS):
    """Each invoice with its owner's tenant."""
    return sorted((one, one) for one in owners)


@pytest.mark.parametrize("kind", ["handler", "async handler", "effect"])
def test_a_follow_up_inherits_the_tenant(database, kind):
    """The caller's own appends inherit nothing afterwards."""
    billing = seapost.Inbox("billing")

    def bill(connection, event):
        seapost.append(connection, Invoiced(owner=event.owner))

    async def bill_async(connection, event):
        await seapost.append_async(connection, Invoiced(owner=event.owner))

    def bill_outside(event):
        with database.connect() as connection:
            bill(connection, event)

    if kind == "effect":
        billing.effect(Placed)(bill_outside)
    else:
        billing.consumer(Placed)(bill if kind == "handler" else bill_async)
    assert follow_ups(database, billing, OWNERS[:6]) == own(OWNERS[:6])
    assert json.loads(seapost.prepare(Invoiced(owner="")).envelope)["tenant"]["tenantId"] == "default"


def test_a_named_tenant_is_kept(database):
    """Also `default`, and also with options that take the slower path."""
    billing = seapost.Inbox("billing")

    @billing.consumer(Placed)
    def bill(connection, event):
        seapost.append(connection, Invoiced(owner=event.owner), event_id=None)
        for tenant in ("default", other):
            seapost.append(connection, Invoiced(owner=tenant), tenant=tenant)

    other = str(uuid4())
    assert follow_ups(database, billing, ["acme"]) == own(["acme", "default", other])


@pytest.mark.parametrize("catches", [(), (Exception,)], ids=["raises", "catches"])
def test_a_batch_of_several_tenants_is_split(database, catches):
    """A handler that catches each event's errors loses no follow-up."""
    billing, sizes = seapost.Inbox("billing"), []

    @billing.batch(Placed)
    def bill(connection, placed):
        sizes.append(len({one.owner for one in placed}))
        for one in placed:
            with suppress(*catches):
                seapost.append(connection, Invoiced(owner=one.owner))

    assert follow_ups(database, billing) == own()
    assert max(sizes) > 1


def test_a_batch_that_names_its_tenants_stays_whole(database):
    """No call is repeated."""
    billing, seen = seapost.Inbox("billing"), []

    @billing.batch(Placed)
    def bill(connection, placed, received):
        seen.extend(placed)
        for one, about in zip(placed, received, strict=True):
            seapost.append(connection, Invoiced(owner=one.owner), tenant=about.tenant)

    assert (follow_ups(database, billing), len(seen)) == (own(), len(OWNERS))


def test_a_commit_listener_gets_no_other_tenant(database):
    """A unit of work appends what its handlers have collected, and handlers may share a transaction."""
    engine, raised = engine_of(database.dsn, prepared=True), {}
    sessions = sessionmaker(engine)
    billing = seapost.Inbox("billing", transactions=SessionTransactions(sessions))

    @events.listens_for(sessions, "before_commit")
    def publish(session):
        for one in raised.pop(session, []):
            append(session, one)

    @billing.consumer(Placed)
    def bill(session, event):
        session.execute(text("select 1"))
        raised.setdefault(session, []).append(Invoiced(owner=event.owner))

    try:
        assert follow_ups(database, billing) == own()
    finally:
        engine.dispose()
