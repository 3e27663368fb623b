"""Cancelling and replacing through every driver, with only the producer's role."""

from datetime import UTC, datetime, timedelta

import pytest

import seapost
from seapost import Cancellation, EventConflict
from seapost.adapters import asyncpg, django, sqlalchemy
from tests.conformance.test_append import Counted
from tests.kit.drivers.base import AsyncDriver

pytestmark = pytest.mark.req("DLY-02")

WAITING = """
select (e.event_payload ->> 'n')::int, d.available_at from seapost.outbox_events as e
join seapost.outbox_deliveries as d using (event_id) where d.status = 'pending' order by 1"""


def call(producer, function, *arguments, **options):
    """Call `cancel` or `replace` of the producer's library."""
    driver, library = producer.driver, type(producer.driver).__module__.rpartition(".")[2].removesuffix("_drivers")
    if library == "django":
        return producer.call(lambda: getattr(django, function)(*arguments, using=driver.alias, **options))
    module = {"psycopg": seapost, "asyncpg": asyncpg, "sqlalchemy": sqlalchemy}[library]
    target = driver.target if library == "sqlalchemy" else driver.connection
    if isinstance(driver, AsyncDriver):
        return producer.call(lambda: driver.run(getattr(module, f"{function}_async")(target, *arguments, **options)))
    return producer.call(lambda: getattr(module, function)(target, *arguments, **options))


@pytest.mark.scenario(cases=11)
def test_an_event_is_named_moved_and_cancelled(producer, shop):
    """Each follows the caller's transaction, and a name stays text."""
    if not producer.kind.refuses_autocommit:
        pytest.skip("plain SQL has a test of its own")
    name, first = "reminder:é %s :p1 $1 '{", datetime.now(UTC) + timedelta(days=1)
    second = first + timedelta(days=1)
    with producer.transaction():
        old = producer.append(Counted(n=1), name=name, not_before=first)
        others = [seapost.prepare(Counted(n=5), name="other"), seapost.prepare(Counted(n=6))]
        assert producer.append_many(others) == 2
    with producer.refused("SP002", EventConflict), producer.transaction():
        producer.append(Counted(n=2), name=name, not_before=second)
    with producer.transaction(then="rollback"):
        assert call(producer, "replace", Counted(n=2), name=name)
    with producer.transaction():
        assert call(producer, "cancel", name="other") is Cancellation.CANCELLED
        assert call(producer, "cancel", others[1].event_id) is Cancellation.CANCELLED
    assert shop.kernel.rows(WAITING) == [(1, first)]
    with producer.transaction():
        moved = call(producer, "replace", Counted(n=3), name=name, not_before=second, key="a", revision="next")
        assert moved.previous is Cancellation.CANCELLED
        assert call(producer, "cancel", old) is Cancellation.ALREADY_CANCELLED
        assert call(producer, "cancel", name="unknown") is Cancellation.NOT_FOUND
        assert call(producer, "replace", Counted(n=4), name="new", not_before=first).previous is Cancellation.NOT_FOUND
    assert shop.kernel.rows(WAITING) == [(3, second), (4, first)]
    assert shop.kernel.value("select replaced_by from seapost.outbox_events where event_id = %s", old) == moved.event_id


def test_autocommit_is_refused(make, shop):
    """A cancellation belongs to the change that causes it."""
    producer = make(autocommit=True)
    if not producer.kind.refuses_autocommit:
        pytest.skip("plain SQL cannot refuse")
    with pytest.raises(seapost.AppendOutsideTransaction):
        call(producer, "cancel", name="a")
    with pytest.raises(seapost.AppendOutsideTransaction):
        call(producer, "replace", Counted(n=1), name="a")
    assert shop.numbers() == []
