"""Writes `stored/RELEASE/streams.tar.xz`: a producer, a subscriber with a gap, and the messages in their broker."""

import asyncio
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path

import seapost
from seapost.runtime import apply_routes
from seapost.transport.brokers.interface import Message
from tests.compat.installation import empty
from tests.compat.streams import services
from tests.kit.streams import APPLIED, Changed, has_step


async def _exchange(stream, shop, books):
    """Each key is named after the state in which it is saved."""
    await stream.route(books, Changed)
    await stream.broker.publish([Message("unsigned", "", b"{}")], timeout_seconds=1)
    stream.broker.drops = has_step(3)
    async with shop.worker():
        async with books.worker():
            shop.append("applied", 1)
            shop.append("held", 2, 3, 4)
            await books.applies(2)
            await books.reaches(state="gap", missing_events=1, held=1)
        shop.append("in-broker", 5, 6)
        await shop.publishes()
    shop.append("pending", 7)
    shop.append("delayed", 8, not_before=datetime.now(UTC) + timedelta(minutes=10))


def write(site):
    """Save the broker's messages too, including those that the subscriber has taken."""
    site.run("seapost init")
    application = seapost.Application("shop")
    application.route(Changed, seapost.Destination("out", publish_only=True, ordered=True))
    apply_routes(application, site.dsn("outbox"))
    with services(site) as (stream, shop, books):
        books.connection.execute(APPLIED)
        asyncio.run(_exchange(stream, shop, books))
        with books.connection.transaction():
            seapost.ingest(books.connection, Changed(step=9), source="psp", message_id="e1", key="ingested", revision=9)
        site.client["messages"] = [[one.id, one.key, one.body.decode(), one.headers] for one in stream.broker.messages]


if __name__ == "__main__":
    with empty() as installation:
        write(installation)
        installation.save(Path(sys.argv[1], "streams.tar.xz"))
