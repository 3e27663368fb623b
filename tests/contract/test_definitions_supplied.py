"""A consumer obtains an unknown delivery set from its dispatcher."""

from dataclasses import replace

import pytest

import seapost
from seapost.model.outcome import Acknowledged
from seapost.runtime import apply_routes
from seapost.transport import wire
from tests.kit import builders
from tests.kit.consumer import DEFINITION, ORDERED, QUAD, Ordered, claim, consumer, request_of
from tests.kit.restores import site

__all__ = ["site"]
pytestmark = pytest.mark.req("REF-11")

COPIES = "select delivery_set_version from seapost.delivery_set_copies order by 1"


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("transport", ["http", "local"])
async def test_new_routes_need_no_step_at_the_consumer(site, transport):
    """They cost no attempt, keep the order of a key, and are stored as copies, which cannot be activated."""
    await site.deliver_under_new_routes(transport)
    assert site.sql(site.consumer, COPIES) == [("2",), ("3",)]
    assert site.sql(site.consumer, "select delivery_set_version from seapost.delivery_set_versions") == [("1",)]


async def test_only_the_definition_with_the_stated_digest_is_stored(database):
    """Not another valid one, and not an invalid one that has its digest."""
    other = builders.canonical(builders.definition_document("8", [builders.member(ORDERED, "billing")]))
    invalid = b'{"members":[]}'
    connection = database.connect(autocommit=True)
    async with consumer(database, registered=False) as behind:

        async def send(definition, quad=QUAD):
            body = wire.encode_request(request_of([replace(claim(definition=quad), definition=definition)]))
            assert (b'"definitions"' in body) == bool(definition)  # earlier releases refuse the field
            return (await behind.receiving.receive(wire.decode_request(body, body_bytes_max=len(body))))[0]

        assert (await send(None)).reference == "delivery_set_requested"
        assert (await send(other)).reference == "delivery_set_unregistered"
        refused = await send(invalid, replace(QUAD, digest=builders.digest(invalid).hex()))
        assert refused.reference == "delivery_set_unregistered"
        assert connection.execute(COPIES).fetchall() == behind.receipts() == []
        assert isinstance(await send(DEFINITION), Acknowledged)
    assert connection.execute(COPIES).fetchall() == [(QUAD.version,)]


async def test_an_inbox_that_requires_registration_stores_nothing(database):
    """Even if the definition is sent unasked."""
    inbox = seapost.Inbox("billing", require_registration=True)
    inbox.consumer(Ordered)(lambda _transaction, _event: None)
    async with consumer(database, inbox=inbox, registered=False) as behind:
        for definition in (None, DEFINITION):
            (outcome,) = await behind.receiving.receive(request_of([replace(claim(), definition=definition)]))
            assert outcome.reference == "delivery_set_unregistered"
    assert database.connect(autocommit=True).execute(COPIES).fetchall() == []


@pytest.mark.parametrize("is_producer_too", [True, False])
async def test_registration_does_not_take_its_version_from_the_consumer(site, is_producer_too):
    """The command runs where only the consumer's database is known, which may have routes of its own."""
    if is_producer_too:
        own = seapost.Application("billing")
        own.route(Ordered, "mail")
        apply_routes(own, site.consumer.dsn)
    before = site.sql(site.consumer, "select * from seapost.audit_records")
    site.env = {"SEAPOST_DATABASE_DSN": site.consumer.dsn}
    done = await site.run("routes apply shop:application --consumer")
    assert not done.document["registered"]
    assert "--version" in done.document["reason"]
    assert site.sql(site.consumer, "select * from seapost.audit_records") == before
