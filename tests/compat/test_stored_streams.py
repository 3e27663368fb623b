"""Today's code continues the stream that a release left with a gap, and with messages still in the broker."""

import pytest

import seapost
from seapost.model.errors import EventConflict
from seapost.transport.brokers.interface import Message
from tests.compat import since
from tests.compat.installation import restored, unchanged
from tests.compat.streams import services
from tests.kit.streams import Changed

FACTS = ("seapost.outbox_events", "seapost.inbox_receipts", "seapost.stream_rejections")


@pytest.mark.slow
@pytest.mark.parametrize("release", since("0.3.0"))
async def test_a_subscriber_applies_each_event_once_and_its_gap_can_be_repaired(release):
    """The held key waits for its lost event. The rejected message, the ingested ID and the keys are remembered."""
    with restored("streams", release) as site:
        with unchanged(site, ("outbox", "consumer"), FACTS):
            site.run("seapost migrate --post")
            site.run("seapost migrate --post --consumer")
        with services(site) as (stream, shop, books):
            keys = dict(books.rows("select order_key, revision from seapost.stream_key"))
            derived = {"order/ingested": 9} if release == "0.3.0" else {}  # by the migration, from all stored events
            assert keys == {"order/applied": 1, "order/held": 2, **derived}
            saved = [Message(name, key, body.encode(), headers) for name, key, body, headers in site.client["messages"]]
            await stream.broker.publish(saved, timeout_seconds=1)
            await stream.route(books, Changed)
            ingested = {"source": "psp", "message_id": "e1", "key": "ingested", "revision": 9}
            with books.connection.transaction():
                assert seapost.ingest(books.connection, Changed(step=9), **ingested) is None
            with pytest.raises(EventConflict), books.connection.transaction():
                seapost.ingest(books.connection, Changed(step=10), **ingested)

            async with shop.worker(), books.worker():
                await books.applies(7)
                await books.reaches(state="gap", missing_events=1, held=1, missing_manifests=0)
                assert books.applied("held") == [2]
                assert (await shop.run("stream republish out --case OPS-1 --yes"))[0] == 0
                await books.applies(9)
                await shop.publishes()
                await books.reaches(state="rejected", lag=0, held=0, awaited=0, producers=1)
            assert sorted(books.applied()) == [*range(1, 10)]
            assert (books.applied("held"), books.applied("in-broker")) == ([2, 3, 4], [5, 6])
            assert books.rows("select reason from seapost.stream_rejections") == [("signature",)]
