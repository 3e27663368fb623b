"""Two releases of an application at work at once: what only the newer one knows waits for it (F65)."""

from collections.abc import Iterator
from typing import Any

import pytest
from psycopg import Connection

from seapost.contracts.events import Event
from seapost.database.installer import GuardLevel
from seapost.inbox.handlers.metadata import Received
from seapost.inbox.inbox import Inbox
from seapost.inbox.receiving.receive import Receiving
from seapost.transport.inprocess import InProcessTransport
from tests.kit import builders
from tests.kit.consumer import DEFINITION, EFFECT, NAME, ORDERED, Ordered, consumer
from tests.kit.database import DatabaseServer, TestDatabase
from tests.kit.dispatching import QUICK, Script, ScriptedTransport, all_acknowledged, serving
from tests.kit.eventually import eventually_async
from tests.kit.kernel import Kernel

LATER = "order.placed@2"
BOTH = [
    builders.member(ORDERED, NAME, consumerName=NAME),
    builders.member(LATER, NAME, consumerName=NAME, eventSchemaVersion="2"),
]
LATER_DEFINITION = builders.canonical(builders.definition_document("8", BOTH))


class OrderedLater(Event, type=LATER):
    """What the newer release made of the event."""

    do: str
    currency: str


def _release(*events: type[Event]) -> Inbox:
    """The consumer as a release has it: it handles these events."""
    inbox = Inbox(NAME)
    for event in events:

        @inbox.consumer(event)
        def handle(transaction: Connection[Any], event: Event, received: Received) -> None:
            del event
            transaction.execute(EFFECT, (received.event_id, "sync"))

    return inbox


@pytest.fixture
def source(database_server: DatabaseServer) -> Iterator[TestDatabase]:
    """Give the producer's database."""
    made = database_server.create(GuardLevel.LEAN)
    yield made
    made.assert_places()
    database_server.drop(made)


@pytest.mark.req("F65", "REF-11")
async def test_an_event_of_the_next_release_waits_for_a_process_that_knows_it(
    database: TestDatabase, source: TestDatabase, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Old and new dispatchers and consumers take from one queue: nothing is quarantined, passed over or done twice."""
    monkeypatch.setattr("seapost.inbox.receiving.directory.REFRESH_SECONDS_MIN", 0.0)
    producer = Kernel(source.connect(autocommit=True))
    producer.register(DEFINITION)
    producer.activate("7", DEFINITION)
    producer.append(*(builders.envelope(ORDERED, payload={"do": "apply"}) for _ in range(50)))
    producer.register(LATER_DEFINITION)
    producer.activate("8", LATER_DEFINITION)
    payload = {"do": "apply", "currency": "EUR"}
    producer.append(*(builders.envelope(LATER, eventSchemaVersion="2", payload=payload) for _ in range(20)))
    async with (
        consumer(database, inbox=_release(Ordered)) as old,
        Receiving(_release(Ordered, OrderedLater), old.pool, old.sync_pool) as new,
    ):
        async with serving(source, (QUICK, ScriptedTransport(_calling(old.receiving)))):
            await all_acknowledged(producer, 50)
            await eventually_async(lambda: _tries(producer) >= 3, what="three tries of every later event")
            assert len(old.effects()) == 50
            async with serving(source, (QUICK, ScriptedTransport(_calling(new)))):
                await all_acknowledged(producer, 70)
        assert sorted(old.effects()) == old.receipts()
    assert producer.count("delivery_quarantine") == 0


def _calling(consumer: Receiving) -> Script:
    """Deliver to this consumer, in process."""
    transport = InProcessTransport(consumer.receive)
    return lambda claims: transport.deliver(claims, timeout_seconds=10.0)


def _tries(kernel: Kernel) -> int:
    """How often the event that was tried least has been tried."""
    return kernel.value("select coalesce(min(attempt_count), 0) from seapost.delivery_ready")
