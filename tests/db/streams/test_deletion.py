"""A stream whose producer and subscriber delete old events."""

import asyncio
from datetime import UTC, datetime, timedelta

import pytest

from tests.db.retention.test_deletion import run_pass
from tests.kit import old_events
from tests.kit.eventually import eventually_async
from tests.kit.residue import tables_with
from tests.kit.streams import has_step, stream

__all__ = ["stream"]
pytestmark = pytest.mark.req("RET-10", "STR-05")

_CALENDAR = """
create table public.calendar as select interval '0' as shift;
grant select on public.calendar to public;
create or replace function seapost.clock_now() returns timestamptz language sql volatile
    as 'select clock_timestamp() + shift from public.calendar'"""


@pytest.mark.scenario
async def test_a_subscriber_deletes_and_still_takes_a_long_delayed_event(stream):
    """Heartbeats hold its horizon below that event, and let it go on afterwards. A republication names the loss."""
    producer, subscriber = await stream.producer(ordered=False), await stream.subscriber(ordered=False)
    start = datetime.now(UTC)

    async def go_to(day, owed_day):
        for one in (producer, subscriber):
            one.connection.execute("update public.calendar set shift = %s", (timedelta(days=day),))
        query = "select from seapost.stream_source where seapost.retention_moment(owed_from) between %s and %s"
        bounds = [start + timedelta(days=owed_day + half) for half in (-0.5, 0.5)]
        await eventually_async(lambda: subscriber.rows(query, *bounds), what="a heartbeat")
        await subscriber.catches_up(stream.broker)
        return [await asyncio.to_thread(run_pass, one.database) for one in (producer, subscriber)]

    for one in (producer, subscriber):
        one.connection.execute(_CALENDAR)
    producer.append("late", 1, event_id=old_events.identifier(start), not_before=start + timedelta(days=60))
    producer.append("soon", 2, event_id=old_events.identifier(start + timedelta(seconds=1)))
    async with producer.worker(), subscriber.worker():
        await subscriber.applies(1)
        await eventually_async(lambda: producer.rows("select from seapost.publication"))
        await subscriber.catches_up(stream.broker)
        assert [one.purged for one in await go_to(9, 0)] == [1, 1]
        assert [tables_with(one.connection, '"step":2') for one in (producer, subscriber)] == [set(), set()]
        code, said = await producer.run("stream republish out --case OPS-1 --yes")
        assert (code, said["leftOut"]) == (8, {"deleted": 1})
        report = (await go_to(59, 0))[1]
        assert (report.forgotten, report.receipts_expired, "in stream orders" in report.kept[0]) == (0, 0, True)
        await go_to(61, 60)
        assert subscriber.applied() == [2, 1]
        report = (await go_to(100, 99))[1]
        assert (report.purged, report.is_done, subscriber.status()["state"]) == (1, True, "ok")
    for table in ("event", "archived_event", "inbox_receipt"):
        assert subscriber.rows(f"select from seapost.{table}") == []


@pytest.mark.scenario
async def test_a_subscriber_keeps_its_receipts_if_a_producer_does_not_say_what_it_owes(stream):
    """As an earlier release does not. Payloads are deleted all the same, and `horizon_days` overrides it."""
    producer, subscriber = await stream.producer(), await stream.subscriber()
    subscriber.connection.execute(_CALENDAR)
    producer.append("a", 1)
    async with producer.worker(), subscriber.worker():
        await subscriber.applies(1)
        await subscriber.catches_up(stream.broker)
    subscriber.connection.execute("update seapost.stream_source set owed_from = null")
    subscriber.connection.execute("update public.calendar set shift = '100 days'")
    report = run_pass(subscriber.database)
    assert (report.purged, report.receipts_expired, "stream orders report" in report.left_out[0]) == (1, 0, True)
    assert run_pass(subscriber.database, horizon_days=90).receipts_expired == 1


async def test_a_message_behind_a_gap_is_reported_as_overdue(stream):
    """It is owed, so it stays."""
    producer, subscriber = await stream.producer(), await stream.subscriber()
    subscriber.connection.execute(_CALENDAR)
    stream.broker.drops = has_step(1)
    _, held = producer.append("a", 1, 2)
    async with producer.worker(), subscriber.worker():
        await producer.publishes()
        await subscriber.catches_up(stream.broker)
    subscriber.connection.execute("update public.calendar set shift = '9 days'")
    assert run_pass(subscriber.database).left_out[0].startswith(f"1 overdue events, from {held}: stream")
    assert str(held) in (await subscriber.run("status"))[1]["overdue"][0]
