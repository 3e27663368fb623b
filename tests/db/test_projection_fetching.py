"""Events of another database that commit around a fetch keep their order, and do not stall a cutover."""

import asyncio
import time
from collections.abc import Iterator
from contextlib import contextmanager
from uuid import UUID

import psycopg
import pytest

from seapost.database.pool import open_sync_pool
from seapost.projections.completeness import Coverage
from seapost.projections.feed import Feed
from seapost.projections.projection import Projection
from seapost.store import projection_feed, projections
from seapost.upkeep.producers import Producers
from tests.db.test_projection_replay import other, route_others
from tests.db.test_proof_scope import producers_of, rebuilt, shop
from tests.kit import accounts as kit
from tests.kit import builders, cutovers
from tests.kit.database import TestDatabase
from tests.kit.kernel import Kernel
from tests.kit.two_versions import onlooker, two_versions

__all__ = ["onlooker", "shop", "two_versions"]

pytestmark = pytest.mark.req("AMB-39")


def test_a_follower_applies_a_fetched_backlog_from_its_beginning(
    database: TestDatabase, kernel: Kernel, shop: TestDatabase
) -> None:
    """Between its full passes it reads only recent events, which would overtake the older ones."""
    only_version_2_handles_them(kernel)
    producer, second = Kernel(shop.connect(autocommit=True)), kit.accounts("2")
    old = f"{int((time.time() - 600) * 1000):012x}70008000000000000000"
    events = [kit.moved("a", 1), kit.moved("b", 1, eventId=str(UUID(old))), kit.moved("c", 1)]
    producer.append(events[0])
    rebuilt(database, producers_of(shop))
    second.inbox.close()
    with open_sync_pool(database.dsn, part="test", size_max=1, role=kit.ROLE) as pool:
        feed = Feed(second, pool, projection_feed.claim(kernel.connection, target=second.target, actor="ada"))
        assert feed.once() == 0
        producer.append(*events[1:])
        producers_of(shop).gather(kernel.connection, second)
        assert feed.once() == 2
    assert kit.balances(kernel, "2") == kit.fold_of(events)


def only_version_2_handles_them(kernel: Kernel) -> None:
    """So that other databases do not deliver all that version 2 needs."""
    with kernel.connection.transaction():
        kernel.run("set local session_replication_role = replica")
        kernel.run("delete from seapost.projection_support where projection_version = '1'")


def test_an_event_that_is_delivered_during_a_fetch_does_not_overtake_an_unfetched_one(
    database: TestDatabase, kernel: Kernel, shop: TestDatabase
) -> None:
    """Both commit after the producer was read. A rebuild that does not follow a fetch cannot tell how old they are."""
    only_version_2_handles_them(kernel)
    producer, first = Kernel(shop.connect(autocommit=True)), kit.moved("a", 1)
    producer.append(first)
    late = [kit.moved("b", 1), kit.moved("c", 1)]

    @contextmanager
    def connect() -> Iterator[psycopg.Connection]:
        yield producer.connection
        if producer.count("event") == 1:
            producer.append(*late)
            projections.accept(kernel.connection, events=[(builders.event_id_of(late[1]), late[1])])

    Producers({"shop": connect}).gather(kernel.connection, kit.accounts("2"))
    assert not kit.rebuild(database, kit.accounts("2")).is_complete
    assert kit.balances(kernel, "2") == kit.fold_of([first])
    rebuilt(database, producers_of(shop))
    assert kit.balances(kernel, "2") == kit.fold_of([first, *late])


@pytest.mark.req("ORD-16")
def test_a_cutover_fetches_the_revision_that_an_event_of_its_snapshot_waits_for(
    database: TestDatabase, kernel: Kernel, shop: TestDatabase
) -> None:
    """Both commit after its first fetch, and only the later one is delivered before the freeze."""
    producer, events = Kernel(shop.connect(autocommit=True)), [kit.moved("a", revision) for revision in (1, 2, 3, 4)]
    producer.append(events[0])
    rebuilt(database, producers_of(shop))

    def gather(connection: psycopg.Connection, projection: Projection) -> list[Coverage]:
        covered = producers_of(shop).gather(connection, projection)
        if producer.count("event") == 1:
            producer.append(*events[1:])
            asyncio.run(kit.deliver(database, kit.accounts("1"), kit.delivery(events[2])))
        return covered

    cutovers.cutover(database, gather=gather).run()
    assert (cutovers.current(kernel), kit.balances(kernel, "2")) == ("2", kit.fold_of(events[:3]))


@pytest.mark.req("ORD-02")
def test_a_follower_can_apply_a_fetched_event_before_the_fetch_ends(database, kernel, shop, monkeypatch):
    """It knows the unhandled revisions before the event. Otherwise the events of other aggregates would overtake it."""
    producer, second, applied = Kernel(shop.connect(autocommit=True)), kit.accounts("2"), []
    route_others(producer)
    rebuilt(database, producers_of(shop))
    producer.append(other("a", 1), other("a", 2), kit.moved("a", 3), kit.moved("b", 1))
    second.inbox.close()
    with open_sync_pool(database.dsn, part="test", size_max=1, role=kit.ROLE) as pool:
        feed = Feed(second, pool, projection_feed.claim(kernel.connection, target=second.target, actor="ada"))
        monkeypatch.setattr("seapost.upkeep.producers.fill_holes", lambda *_: applied.append(feed.once()))
        producers_of(shop).gather(kernel.connection, second)
    assert applied[0] == 2
