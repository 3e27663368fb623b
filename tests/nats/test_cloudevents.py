"""Publishing for subscribers that do not run Seapost."""

from dataclasses import replace

import pytest
from cloudevents.core.bindings.http import HTTPMessage, from_http_event

import seapost
from seapost.model import Acknowledged, ErrorCode
from seapost.model.causes import is_in_doubt
from seapost.runtime import Worker, apply_routes_async, load_settings
from seapost.transport.nats.streams import Stream
from tests.kit.consumer import claim
from tests.kit.eventually import eventually_async

pytestmark = pytest.mark.req("BRK-06")


class Shipped(seapost.Event, type="parcel.shipped@1"):
    """An event for the feed."""

    city: str


def publishable(size=1):
    """A claim of a `publish_only` route."""
    held = claim(do="x" * size)
    return replace(held, member=replace(held.member, receipt_type="PublishReceipt"))


async def test_subscriber_reads_a_cloudevent(deployment, prefix, database):
    """The reference SDK reads the message, and the database accepts the receipt. No key pair is needed."""
    shop = seapost.Application("shop")
    shop.route(Shipped, seapost.Destination("public.feed", publish_only=True))
    await apply_routes_async(shop, database.dsn)
    feed = {"url": deployment.url, "nats_mode": "cloudevents", "nats_prefix": prefix}
    settings = load_settings({"database": {"dsn": database.dsn}, "destinations": {"public.feed": feed}}, environment={})
    with database.connect(autocommit=True) as connection:
        with connection.transaction():
            seapost.append(connection, Shipped(city="Zürich"), key="7", revision=1)
        async with Worker(settings=settings):
            query = "select event_id::text from seapost.delivery_attempt_finish where outcome = 1"
            (event_id,) = await eventually_async(lambda: connection.execute(query).fetchone())
    async with deployment.client() as client:
        subscription = await client.jetstream().subscribe(f"{prefix}.public~feed.events.parcel.shipped@1")
        message = await subscription.next_msg(20)
    event = from_http_event(HTTPMessage(message.headers, message.data))
    assert (event.get_id(), event.get_source(), event.get_data()) == (event_id, "/shop", {"city": "Zürich"})


@pytest.mark.req("BRK-03", "BRK-04")
async def test_limits_and_repetition(deployment, prefix):
    """An oversized or mismatched event fails alone, a full stream defers, and a purged event can be sent again."""
    first, stream = publishable(40_000), f"{prefix}_billing_events"
    publisher = deployment.transport(nats_mode="cloudevents", nats_stream_bytes_max=70_000)
    async with publisher as transport, deployment.client() as client:
        large, mismatched, good = await transport.deliver([publishable(66_000), claim(), first], timeout_seconds=30)
        assert (large.code, mismatched.code, type(good)) == (
            ErrorCode.EVENT_TOO_LARGE,
            ErrorCode.ACK_INVALID,
            Acknowledged,
        )
        (full,) = await transport.deliver([publishable(40_000)], timeout_seconds=30)
        assert (full.code, full.reference.split("-")[0]) == (ErrorCode.DEFERRED, "stream_full")
        assert not is_in_doubt(full)
        await client.jetstream().purge_stream(stream)
        await transport.deliver([first], timeout_seconds=30)
        assert (await client.jetstream().stream_info(stream)).state.messages == 1
    async with deployment.transport() as transport:
        (outcome,) = await transport.deliver([first], timeout_seconds=30)
        assert outcome.reference.startswith("route_mismatch")


async def test_a_publication_whose_acknowledgement_is_lost_is_in_doubt(deployment, monkeypatch):
    """Subscribers have the event, so retiring it stops nothing."""
    publish = Stream.publish

    async def lose(*arguments):
        await publish(*arguments)
        raise TimeoutError

    monkeypatch.setattr(Stream, "publish", lose)
    async with deployment.transport(nats_mode="cloudevents") as transport:
        (outcome,) = await transport.deliver([publishable()], timeout_seconds=30)
    assert is_in_doubt(outcome)
