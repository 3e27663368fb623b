"""Publishing, intake, and the detection and repair of a broker's losses, through workers and commands."""

import asyncio
import json
import random
import re
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from importlib.resources import files

import pytest

import seapost
from seapost.database.installer import GuardLevel
from seapost.model.errors import InvalidSetting
from seapost.runtime import load_settings
from seapost.runtime.keys import ensure_pair
from seapost.runtime.workers.maintenance import maintain
from seapost.streams.messages import MessageWriter
from seapost.transport.brokers.interface import Message
from seapost.transport.token import load_private_key
from tests.kit.eventually import eventually_async
from tests.kit.old_events import identifier
from tests.kit.streams import Changed, ChangedAgain, Noted, has_step, is_manifest, stream

__all__ = ["stream"]

REPUBLISH = "stream republish out --case OPS-1 --yes"


@pytest.mark.req("STR-01", "STR-02", "STR-03")
async def test_a_subscriber_applies_in_order_what_two_producers_published_while_it_was_down(stream):
    """The broker shuffles and repeats messages, two processes share them, and a backlog limit slows the intake."""
    first, second = await stream.producer(), await stream.producer()
    books = await stream.subscriber(batch_size=7, backlog_max=5, gap_seconds=30)
    [event_id, *_] = first.append("a", *range(1, 13))
    first.append("a", 13, kind=Noted)
    first.append("b", *range(1, 7))
    second.append("c", *range(1, 7))
    stream.broker.is_down = True
    async with first.worker(), second.worker():
        await eventually_async(lambda: first.rows("select from seapost.delivery_attempt_finish where outcome = 2"))
        stream.broker.is_down = False
        await first.publishes()
        await second.publishes()
    [message] = [one for one in stream.broker.messages if one.id == str(event_id)]
    assert [(message.body,)] == first.rows("select envelope from seapost.event where event_id = %s", event_id)
    assert (message.key, message.headers["ce-type"], message.headers["ce-source"]) == (
        "order/a",
        "order.changed@1",
        "/shop",
    )
    assert first.rows("select count(*) from seapost.publication") == [(19,)]
    messages = stream.broker.messages * 2
    random.Random(1).shuffle(messages)
    stream.broker.wipe()
    await stream.broker.publish(messages, timeout_seconds=1)
    assert (await books.run("destination pause books"))[0] == 0
    async with books.worker(), books.worker():
        await books.reaches(state="paused")
        assert books.rows("select count(*) from seapost.event") == [(5,)]
        await books.run("destination resume books")
        await books.applies(24)
        await books.reaches(state="ok", lag=0, producers=2, held=0, awaited=0)
    assert [books.applied(key) for key in "abc"] == [[*range(1, 13)], [*range(1, 7)], [*range(1, 7)]]


@pytest.mark.scenario
@pytest.mark.req("STR-03", "STR-04", "STR-05")
async def test_a_lost_event_holds_only_its_key_and_a_wipe_is_noticed_without_new_events(stream):
    """Each loss is reported with the command that repairs it, lost manifests included."""
    shop, books = await stream.producer(), await stream.subscriber()
    stream.broker.drops = has_step(2)
    async with shop.worker():
        async with books.worker():
            [_, lost, _] = shop.append("a", 1, 2, 3)
            shop.append("b", 4, 5)
            await books.applies(3)
            await books.reaches(state="gap", missing_events=1, held=1)
            code, shown = await books.run("stream status orders")
            assert (code, shown["missing"]) == (7, [{"eventId": str(lost), "eventType": "order.changed@1"}])
            assert books.applied("a") == [1]
            stream.broker.drops = lambda _: False
            assert (await shop.run(f"{REPUBLISH} --since {shown['subscriptions'][0]['republishSince']}"))[0] == 0
            await books.applies(5)
            await shop.publishes()
            await books.reaches(state="ok", lag=0, awaited=0)
        shop.append("a", 6, 7)
        await shop.publishes()
        stream.broker.wipe()
        async with books.worker():
            await books.reaches(state="gap", missing_manifests=1)
            shop.append("a", 8)
            await books.reaches(held=1)
            since = books.status()["republish_since"]
            assert (await shop.run(f"stream republish out --dry-run --since {since}"))[1]["events"] >= 3
            assert books.applied("a") == [1, 2, 3]
            assert (await shop.run(f"{REPUBLISH} --since {since}"))[0] == 0
            await books.applies(8)
            await books.reaches(state="ok", held=0, awaited=0)
            assert (await books.run("stream status"))[0] == 0
    assert books.applied("a") == [1, 2, 3, 6, 7, 8]


@pytest.mark.scenario
@pytest.mark.req("STR-04")
async def test_only_a_start_from_the_beginning_misses_expired_events(stream):
    """A republication for one subscriber gives the others nothing from before their start."""
    shop = await stream.producer()
    async with shop.worker():
        shop.append("a", 1, 2)
        await shop.publishes()
        stream.broker.wipe()
        shop.append("a", 3)
        await shop.publishes()
        everything = await stream.subscriber(ordered=False)
        later = await stream.subscriber(start=datetime.now(UTC))
        shop.append("a", 4)
        await shop.publishes()
        now = await stream.subscriber(start="now")
        async with everything.worker(), later.worker(), now.worker():
            await now.reaches(producers=1)
            shop.append("a", 5)
            await everything.applies(3)
            await everything.reaches(state="gap", republish_since=None)
            for service in (later, now):
                await service.reaches(state="ok", awaited=0)
            assert (await shop.run(REPUBLISH))[0] == 0
            await everything.applies(5)
            await shop.publishes()
            for service in (everything, later, now):
                await service.reaches(state="ok", lag=0, awaited=0, held=0)
    assert (sorted(everything.applied()), later.applied(), now.applied()) == ([1, 2, 3, 4, 5], [4, 5], [5])


@pytest.mark.scenario
@pytest.mark.req("STR-04", "STR-05")
async def test_a_restored_producer_cannot_close_a_gap_and_an_operator_can_give_it_up(stream):
    """Its new manifests fork the chain. A restored subscriber notices what it has lost, too."""
    shop, books = await stream.producer(), await stream.subscriber()
    async with shop.worker(), books.worker():
        shop.append("a", 1)
        await books.applies(1)
    backups = shop.back_up(), books.back_up()
    stream.broker.drops = lambda one: not is_manifest(one) or b'"events"' in one.body
    async with shop.worker(), books.worker():
        shop.append("a", 2)
        await books.reaches(state="gap", missing_manifests=1)
    stream.broker.drops = lambda _: False
    shop.restore(backups[0])
    async with shop.worker(), books.worker():
        shop.append("b", 3, 4)
        await books.applies(3)
        await shop.run(REPUBLISH)
        await shop.publishes()
        await books.reaches(state="gap", missing_manifests=1, lag=0)
        stream.broker.drops = has_step(5)
        shop.append("b", 5, 6)
        await books.reaches(missing_events=1, held=1)
        assert await books.run("stream dismiss orders gaps --case OPS-2 --yes") == (
            0,
            {"stream": "orders", "what": "gaps", "dismissed": 2},
        )
        await books.applies(4)
        await books.reaches(state="ok", lag=0)
        assert books.applied() == [1, 3, 4, 6]
    stream.broker.drops = lambda _: False
    books.restore(backups[1])
    stream.broker.wipe()
    async with books.worker():
        async with shop.worker():
            await books.reaches(state="gap")
            await shop.run(f"{REPUBLISH} --since {books.status()['republish_since']}")
            await books.applies(5)
            assert books.applied() == [1, 3, 4, 5, 6]
            await books.reaches(state="restored")
            await books.run("stream dismiss orders restored --case OPS-3 --yes")
        await books.reaches(state="silent")
        await books.run("stream dismiss orders silent --case OPS-3 --yes")
        await books.reaches(state="ok", producers=0)
        assert (await books.run("stream dismiss orders stopped --case OPS-4 --yes"))[0] != 0
    await books.reaches(state="stopped")
    assert (await books.run("stream dismiss orders stopped --case OPS-4 --yes"))[0] == 0
    assert books.status() == {}


@pytest.mark.scenario
@pytest.mark.req("STR-03")
async def test_a_dismissal_keeps_a_late_arrival_before_its_held_successor(stream):
    """Revision 1 arrives without its manifest just before the gap is given up."""
    shop, books = await stream.producer(), await stream.subscriber(gap_seconds=1.5)
    async with shop.worker():
        shop.append("a", 1)
        await shop.publishes()
        [first] = [one for one in stream.broker.messages if has_step(1)(one)]
        stream.broker.wipe()
        shop.append("a", 2)
        async with books.worker():
            await books.reaches(state="gap", held=1, unlisted=1)
            await stream.broker.publish([first], timeout_seconds=5)
            await books.reaches(held=2)
    books.rows("select seapost.stream_dismiss_v1('orders', 'gaps', 'OPS-5', 'tester')")
    async with books.worker():
        await books.applies(2)
    assert books.applied() == [1, 2]


@pytest.mark.scenario
@pytest.mark.req("STR-04")
async def test_now_is_the_first_start_even_if_the_broker_is_down(stream):
    """The subscription is visible meanwhile, and nothing published since is skipped."""
    shop, books = await stream.producer(), await stream.subscriber(start="now")
    stream.broker.is_down = True
    async with books.worker():
        await books.reaches(state="stopped")
    shop.append("a", 1)
    stream.broker.is_down = False
    async with shop.worker(), books.worker():
        await books.applies(1)


@pytest.mark.scenario
@pytest.mark.req("STR-02")
async def test_bad_messages_are_kept_and_shown_without_stopping_the_others(stream):
    """An untrusted key and an unrouted version need only a deployment: their messages are not fetched again."""
    shop, other = await stream.producer(), await stream.producer(ordered=False)
    books = await stream.subscriber(guard=GuardLevel.STRICT, gap_seconds=30)
    keys = stream.folder / "other.pem", stream.folder / "other.pub"
    ensure_pair(*keys)
    other.values["workload"] = {"private_key_file": keys[0]}
    other.values["destinations"]["out"] |= {"stream_heartbeat_seconds": 3_600, "stream_producer": "other"}
    [event_id] = shop.append("a", 1)
    shop.append("a", 2, kind=ChangedAgain)
    shop.append("a", 3)
    other.append("b", 9, event_id=event_id)
    other.append("c", 4)
    writer = MessageWriter("orders", load_private_key(stream.private.read_bytes()))
    elsewhere = MessageWriter("payments", load_private_key(stream.private.read_bytes())).manifest("{ }")
    junk = [Message("", "", b"\x00\xff", {"x": "\x00"}), elsewhere, writer.manifest('{"chain": 1}')]
    junk.append(replace(writer.manifest("{}"), body=b"[]"))
    await stream.broker.publish(junk, timeout_seconds=1)
    async with shop.worker():
        await shop.publishes()
    async with other.worker():
        await other.publishes()
    async with books.worker():
        await books.applies(1)
        await books.reaches(state="rejected", lag=0, unrouted_versions=1, held=2)
        assert books.applied() == [1]
    books.values["subscriptions"]["orders"]["public_key_files"].append(keys[1])
    await stream.route(books, Changed, ChangedAgain)
    async with books.worker():
        await books.applies(4)
        await books.reaches(rejected=5, held=0, awaited=0)
    assert (books.applied("a"), books.applied("b"), books.applied("c")) == ([1, 2, 3], [], [4])
    code, shown = await books.run("stream status orders")
    assert (code, sorted(one["reason"] for one in shown["rejected"])) == (
        7,
        ["conflict", "signature", "signature", "signature", "unreadable"],
    )
    [(body,)] = books.rows("select body from seapost.stream_rejections where event_id = %s", event_id)
    assert json.loads(body)["payload"] == {"step": 9}
    await books.run("stream dismiss orders rejected --case OPS-4 --yes")
    assert books.status()["state"] == "unordered"


@pytest.mark.scenario
@pytest.mark.req("STR-02", "STR-05")
async def test_purged_events_are_republished_from_archives_and_recognized(stream, monkeypatch):
    """Both sides have purged an event, and its ID is older than their partitions. Nothing is applied twice.

    Past the horizons, manifests and ingested IDs are deleted, a republication is ignored, and another repeat is shown.
    """
    shop, books = await stream.producer(), await stream.subscriber()
    async with shop.worker(), books.worker():
        shop.append("a", 1, event_id=_id_in(days=-400))
        await books.applies(1)
    monkeypatch.setenv("SEAPOST_MAINTENANCE_ARCHIVE_TO", str(stream.folder / "archives"))
    monkeypatch.setattr("seapost.upkeep.maintenance.throw_away_server", lambda: _drill_database(stream.server))
    for service in (shop, books):
        assert (await service.run("retention partitions"))[0] == 0
        await _maintain(service, days=200)
    migration = (files("seapost") / "sql/migrations/0037_stream_keys.pre.sql").read_text()
    with books.connection.transaction(force_rollback=True):  # an upgrade from 0.3.0 finds the key in the archive
        books.connection.execute("delete from seapost.stream_key")
        books.connection.execute(re.search(r"insert into seapost.stream_key .*?;", migration, re.DOTALL)[0])
        assert books.rows("select order_key, revision, consumer from seapost.stream_key") == [("order/a", 1, "books")]
    async with shop.worker(), books.worker():
        shop.append("a", 2, event_id=_id_in(days=-399))
        await books.applies(2)
        code, done = await shop.run(REPUBLISH)
        assert (code, done["events"]) == (0, 2)
        await shop.publishes()
        await books.reaches(state="ok", lag=0, awaited=0, held=0)
        assert sum(map(has_step(1), stream.broker.messages)) == 2
    assert books.applied() == [1, 2]

    with shop.connection.transaction():
        assert seapost.ingest(shop.connection, Noted(step=3), source="s", message_id=1, event_id=_id_in(days=201))
    async with shop.worker():
        await shop.publishes()
    monkeypatch.setenv("SEAPOST_MAINTENANCE_HORIZON_DAYS", "100")
    for service in (shop, books):
        await _maintain(service, days=600)
    assert not shop.rows("select from seapost.stream_manifest union all select from seapost.ingested_message")
    assert (await shop.run(REPUBLISH))[0] == 8
    original, republished = filter(has_step(1), stream.broker.messages)
    await stream.broker.publish([republished], timeout_seconds=1)
    async with shop.worker(), books.worker():
        shop.append("a", 4, event_id=_id_in(days=600))
        await books.applies(3)
        first = next(one for one in stream.broker.messages if b'"events"' in one.body)
        await stream.broker.publish([first], timeout_seconds=1)
        await books.catches_up(stream.broker)
        await books.reaches(state="ok", awaited=0, held=0)
        await stream.broker.publish([original], timeout_seconds=1)
        await books.reaches(state="rejected", lag=0, awaited=0, held=0)
    assert books.applied() == [1, 2, 4]
    assert books.rows("select reason from seapost.stream_rejections") == [("expired",)]
    assert (
        len(books.rows("select from seapost.stream_link where noticed_at < seapost.clock_now() - interval '1 d'")) == 1
    )


def _id_in(*, days):
    return identifier(datetime.now(UTC) + timedelta(days=days))


async def _maintain(service, *, days):
    service.connection.execute(
        "create or replace function seapost.clock_now() returns timestamptz language sql volatile"
        f" as $$select clock_timestamp() + interval '{days} days'$$"
    )
    report = (await asyncio.to_thread(maintain, service.database.dsn))["database"]
    assert report.is_done, report
    assert not service.rows("select from seapost.event")


@contextmanager
def _drill_database(server):
    database = server.create(GuardLevel.LEAN)
    yield database.dsn
    server.drop(database)


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"start": "yesterday"}, "subscriptions.orders.start: .*must be beginning, now"),
        ({"event_types": ["order.changed@1"]}, "subscriptions.orders.event_types: .*no versions"),
        ({"subscriber": "Billing"}, "subscriptions.orders.subscriber"),
        ({"public_key_files": []}, "subscriptions.orders.public_key_files"),
    ],
)
def test_a_wrong_subscription_setting_is_named(values, message):
    """A subscription cannot do without keys."""
    section = {"url": "nats://unused", "subscriber": "billing", "public_key_files": ["key.pem"]} | values
    with pytest.raises(InvalidSetting, match=message):
        load_settings({"subscriptions": {"orders": section}}, environment={})
