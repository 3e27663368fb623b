"""A subscriber keeps each key's order through history, other streams and a producer's restore."""

import asyncio
import json
from datetime import timedelta
from hashlib import sha256
from uuid import uuid4

import pytest

import seapost
from seapost.runtime import apply_routes
from seapost.streams import publisher
from seapost.transport.brokers.interface import Unconfirmed
from tests.kit.eventually import eventually_async
from tests.kit.ordering import use_long_runs
from tests.kit.streams import FAST, Changed, Noted, has_step, is_manifest, stream

__all__ = ["stream"]

pytestmark = pytest.mark.req("STR-07")

REPUBLISH = "stream republish out --case OPS-1 --yes"


async def _dismiss(service, what):
    code, shown = await service.run(f"stream dismiss orders {what} --case OPS-2 --yes")
    assert code == 0, shown
    return shown["dismissed"]


@pytest.mark.scenario
async def test_history_that_a_key_has_passed_waits_for_an_operator(stream):
    """Skipped events stay skipped in a republication for all. One for the subscriber brings them back."""
    shop, books = await stream.producer(), await stream.subscriber()
    async with shop.worker():
        shop.append("a", 1, 2)
        await shop.publishes()
        stream.broker.wipe()
        async with books.worker():
            await books.reaches(state="gap")
            await _dismiss(books, "gaps")
            shop.append("a", 3)
            await books.applies(1)
            await shop.run(REPUBLISH)
            await books.reaches(state="late", late=2)
            code, shown = await books.run("stream status orders")
            assert (code, shown["keys"]) == (
                7,
                [{"key": "order/a", "reason": "late", "releasedRevision": 3, "held": 2}],
            )
            shop.append("a", 4)
            await books.applies(2)
            assert await _dismiss(books, "late") == 2
            await shop.run(REPUBLISH)
            await shop.publishes()
            await books.catches_up(stream.broker)
            await books.reaches(state="ok", held=0, awaited=0)
            assert books.applied() == [3, 4]
            await shop.run(f"{REPUBLISH} --subscriber {books.status()['subscriber']}")
            await books.reaches(late=2)
            assert await _dismiss(books, "order") == 2
            await books.applies(4)
            await books.reaches(state="ok", held=0, awaited=0)
    assert books.applied() == [3, 4, 1, 2]


@pytest.mark.scenario
async def test_a_paused_destination_gets_a_new_route_s_history_in_order(stream):
    """Only a key that it had passed before the pause is late. A producer's own order of revisions is kept."""
    shop, books = await stream.producer(), await stream.subscriber()
    async with shop.worker():
        async with books.worker():
            shop.append("new", 1, 2, kind=Noted)
            shop.append("old", 4, kind=Noted)
            for count, step in enumerate((6, 5), 1):
                shop.append("old", step)
                await books.applies(count)
        await books.run("destination pause books")
        await stream.route(books, Changed, Noted)
        async with books.worker():
            shop.append("new", 3, kind=Noted)
            shop.append("old", 7)
            await shop.publishes()
            await books.reaches(lag=0, held=0)
            await shop.run(f"{REPUBLISH} --subscriber {books.status()['subscriber']}")
            await shop.publishes()
            await books.reaches(state="late", late=1, lag=0, held=1, awaited=0)
            await books.run("destination resume books")
            await books.applies(6)
    assert (books.applied("new"), books.applied("old")) == ([1, 2, 3], [6, 5, 7])


@pytest.mark.scenario
async def test_two_producers_count_the_revisions_of_a_key_separately(stream):
    """Each one's events arrive in its own order, and none is late."""
    east, west, books = await stream.producer(), await stream.producer(), await stream.subscriber()
    async with east.worker(), west.worker(), books.worker():
        for count, (shop, step) in enumerate([(east, 5), (west, 1), (west, 2), (east, 6), (west, 3)], 1):
            shop.append("a", step)
            await books.applies(count)
    assert books.applied() == [5, 1, 2, 6, 3]


@pytest.mark.scenario
async def test_a_projection_passes_over_what_its_subscriber_does_not_take(stream):
    """A revision that the stream never carried remains a gap."""
    shop, books = await stream.producer(), await stream.subscriber()
    steps = seapost.Projection(
        "steps", "1", consumer="view", tables=("public.steps",), migration="create table public.steps (step int)"
    )

    @steps.on(Changed)
    def apply(transaction, event, _context):
        transaction.execute("insert into public.steps values (%s)", (event.step,))

    with books.database.connect() as connection:
        steps.register(connection, actor="operator")
        connection.execute("grant all on public.steps to public")
    application = seapost.Application("books")
    application.route(Changed, seapost.Destination("view", projection=seapost.ProjectionTarget("steps", "1")))
    await asyncio.to_thread(apply_routes, application, books.database.dsn)
    books.inboxes, books.values["destinations"] = [steps.inbox], {"view": FAST}
    books.values["consumer"] = {"dsn": books.database.dsn}
    shop.append("a", 1)
    shop.append("a", 2, kind=Noted)
    shop.append("a", 3, 5)
    async with shop.worker(), books.worker():
        await eventually_async(lambda: books.rows("select from seapost.projection_gaps where expected_revision = 4"))
    assert books.rows("select step from public.steps order by 1") == [(1,), (3,)]


@pytest.mark.scenario
async def test_a_second_stream_does_not_overtake_a_gap(stream):
    """An event that both streams carry is applied once."""
    shop, books = await stream.producer(), await stream.subscriber()
    books.values["subscriptions"]["shipments"] = books.values["subscriptions"]["orders"]
    stream.broker.drops = has_step(2)
    async with books.worker():
        async with shop.worker():
            shop.append("a", 1, 2)
            await books.reaches(state="gap", missing_events=1)
        await stream.publish(shop, out="orders", more="shipments")
        async with shop.worker():
            shop.append("a", 3)
            shop.append("b", 9)
            await shop.publishes()
            for broker in stream.brokers.values():
                await books.catches_up(broker)
            assert books.applied("a") == [1]
            stream.broker.drops = lambda _: False
            await shop.run(REPUBLISH)
            await books.applies(4)
            await shop.publishes()
            await books.catches_up(stream.broker)
    assert books.applied("a") == [1, 2, 3]
    assert not books.rows("select from seapost.stream_event")


async def _publish(shop, *steps):
    async with shop.worker():
        shop.append("a", *steps)
        await shop.publishes()


@pytest.mark.scenario
async def test_delivering_one_late_event_does_not_excuse_the_next(stream):
    """Revision 5 has come through another stream."""
    shop, books = await stream.producer(), await stream.subscriber()
    books.values["subscriptions"]["shipments"] = books.values["subscriptions"]["orders"]
    shop.append("a", 1, 2)
    other = await stream.producer()
    await stream.publish(other, more="shipments")
    async with books.worker():
        await _publish(other, 5)
        await books.applies(1)
        publish, is_open = stream.broker.publish, False

        async def delay_second(messages, *, timeout_seconds):
            if not is_open and any(map(has_step(2), messages)):
                return [Unconfirmed("unavailable", "a pause")] * len(messages)
            return await publish(messages, timeout_seconds=timeout_seconds)

        stream.broker.publish = delay_second
        async with shop.worker():
            await books.reaches(state="late", late=1)
            assert await _dismiss(books, "order") == 1
            await books.applies(2)
            is_open = True
            await books.reaches(state="late", late=1)
    assert books.applied() == [5, 1]


@pytest.mark.scenario
async def test_the_end_of_a_fork_does_not_excuse_a_late_event(stream):
    """The subscriber gave up revision 2, which the restored producer publishes again. Revision 3 is new."""
    shop, books = await stream.producer(), await stream.subscriber()
    async with books.worker():
        await _publish(shop, 1)
        await books.applies(1)
        shop.append("a", 2)
        backup = shop.back_up()
        stream.broker.drops = has_step(2)
        await _publish(shop, 4)
        await books.reaches(state="gap")
        await _dismiss(books, "gaps")
        await books.applies(2)
        stream.broker.drops = lambda _: False
        shop.restore(backup)
        async with shop.worker():
            shop.append("a", 3)
            await books.reaches(state="forked", held=2)
            await _dismiss(books, "forked")
            await books.applies(3)
            await books.reaches(state="late", late=1)
    assert books.applied() == [1, 4, 3]


@pytest.mark.scenario
@pytest.mark.parametrize("is_lost_branch_last", [False, True])
async def test_a_restored_producer_s_keys_wait_for_an_operator(stream, is_lost_branch_last):
    """Keys without lost events go on. The new events follow the lost ones, although they reuse their revisions."""
    shop, books = await stream.producer(), await stream.subscriber()

    async def publish(*events):
        async with shop.worker():
            for key, step in events:
                shop.append(key, step)
            await shop.publishes()
        return stream.broker.messages

    before = await publish(("a", 1), ("b", 1))
    backup = shop.back_up()
    lost = (await publish(("a", 3), ("a", 4)))[len(before) :]
    stream.broker.lose(lambda one: is_lost_branch_last and one in lost)
    shop.restore(backup)
    await publish(("a", 2), ("b", 2))
    async with shop.worker(), books.worker():
        if is_lost_branch_last:
            await books.applies(4)
            await stream.broker.publish(lost, timeout_seconds=1)
        await books.reaches(state="forked", forked_keys=1, held=1 + is_lost_branch_last)
        await books.catches_up(stream.broker)
        assert (books.applied("a"), books.applied("b")) == ([1, 2] if is_lost_branch_last else [1, 3, 4], [1, 2])
        assert {one["key"] for one in (await books.run("stream status orders"))[1]["keys"]} == {"order/a"}
        assert await _dismiss(books, "forked") == 1
        await books.reaches(state="late" if is_lost_branch_last else "ok", held=2 * is_lost_branch_last)
        await books.publishes()
    assert books.applied("a") == ([1, 2] if is_lost_branch_last else [1, 3, 4, 2])


@pytest.mark.scenario
async def test_a_producer_restored_from_before_its_first_publication_is_a_fork(stream):
    """It has a new chain, but the name of the one that has gone quiet. That one is not missed afterwards."""
    shop, books = await stream.producer(), await stream.subscriber()
    backup = shop.back_up()
    async with books.worker():
        async with shop.worker():
            shop.append("a", 2)
            await books.applies(1)
        shop.restore(backup)
        async with shop.worker():
            shop.append("a", 1)
            shop.append("b", 3)
            await books.applies(2)
            await books.publishes()
            await books.reaches(state="forked", forked_keys=1, held=1)
            assert (await books.run((await books.advice())[0]))[0] == 0
            await books.applies(3)
            await books.reaches(state="ok", producers=1)
    assert books.applied() == [2, 3, 1]


@pytest.mark.scenario
async def test_a_copy_of_a_producer_is_another_producer_once_both_are_heard(stream):
    """Until then it looks like a restore. Afterwards each is repaired, restored and missed by itself."""
    east, west, books = await stream.producer(), await stream.producer(), await stream.subscriber()
    async with books.worker():
        async with east.worker():
            east.append("a", 1)
            await east.publishes()
        west.restore(east.back_up())
        async with east.worker():
            east.append("a", 2)
            await books.applies(2)
        async with west.worker():
            west.append("a", 3)
            await books.reaches(state="forked", held=1)
            async with east.worker():
                for step, shop in enumerate([east, west, east, west], 4):
                    await books.applies(step - 1)
                    shop.append("a", step)
                await books.applies(7)
                await books.reaches(state="ok", producers=2, held=0)
            await books.reaches(state="silent", silent_producers=1)
        backup = west.back_up()
        async with west.worker():
            west.append("b", 8)
            await books.applies(8)
        west.restore(backup)
        async with west.worker():
            west.append("b", 9)
            await books.reaches(state="forked", forked_keys=1, producers=2)
    assert books.applied() == [*range(1, 9)]


@pytest.mark.scenario
@pytest.mark.req("STR-02")
async def test_repairing_a_hot_key_behind_a_backlog_reads_rows_linearly(stream):
    """All manifests arrive first, then the events, ten at a time. Nothing delivers them."""
    read = [await _rows_per_event(stream, count) for count in (500, 2_000)]
    # Another test's open transaction keeps dead index entries in the scans. That only adds reads, so the least counts.
    while read[-1] >= 1.5 * read[0] and len(read) < 4:
        read.append(await _rows_per_event(stream, 2_000))
    assert read[-1] < 1.5 * read[0], read


async def _rows_per_event(stream, count):
    shop, books = await stream.producer(), await stream.subscriber()
    shop.append("a", *range(1, count + 1))
    events = shop.rows("select event_id, schema_version, envelope from seapost.event order by aggregate_revision")
    [(start,)] = books.rows("select now() from seapost.stream_subscribe_v1('orders', 's', 'beginning', '1 h', true)")
    take = "select seapost.stream_take_v3('orders', %s::uuid[], %s::text[], %s::bytea[], %s::bytea[], '{}', '{}', '{}', 0, 99999, '{}', '0')"  # noqa: E501
    manifest = {"chain": str(uuid4()), "id": None, "at": None, "ordered": True}
    for at, (event_id, version, _) in enumerate(events):
        manifest |= {"previous": manifest["id"], "previousAt": manifest["at"], "id": str(uuid4())}
        manifest["at"] = (start + timedelta(microseconds=at)).isoformat()
        manifest["events"] = [[str(event_id), "order.changed@1", version, sha256(b"order/a").hexdigest()[:16]]]
        books.rows(take, [], [], [], [json.dumps(manifest).encode()])

    def rows_read():
        books.rows("select pg_stat_force_next_flush()")
        query = (
            "select (select sum(idx_tup_read) from pg_stat_user_indexes) + sum(seq_tup_read) from pg_stat_user_tables"
        )
        return float(books.rows(query)[0][0])

    before = rows_read()
    for at in range(0, count, 10):
        ids, versions, envelopes = zip(*events[at : at + 10], strict=True)
        books.rows(take, list(ids), [f"order.changed@1 {one}" for one in versions], list(envelopes), [])
    read = rows_read() - before
    assert books.rows("select count(*) from seapost.event") == [(count,)]
    return read / count


@pytest.mark.scenario
@pytest.mark.req("KEY-08")
async def test_a_run_is_published_in_order(stream, monkeypatch):
    """The broker refuses step 5 once. It gets no later step before it has confirmed that one."""
    use_long_runs(monkeypatch)
    shop, books = await stream.producer(), await stream.subscriber()
    publish, offered = stream.broker.publish, []

    async def refuse_once(messages, *, timeout_seconds):
        steps = [json.loads(one.body)["payload"]["step"] for one in messages if not is_manifest(one)]
        offered.extend(steps)
        if 5 in steps and offered.count(5) == 1:
            return [Unconfirmed("unavailable", "a pause")] * len(messages)
        return await publish(messages, timeout_seconds=timeout_seconds)

    monkeypatch.setattr(stream.broker, "publish", refuse_once)
    shop.append("a", *range(1, 13))
    async with shop.worker(), books.worker():
        await books.applies(12)
    assert (offered, books.applied()) == ([1, 2, 3, 4, 5, *range(5, 13)], list(range(1, 13)))
    assert shop.rows("select count(distinct token) from seapost.delivery_attempt_start") == [(3,)]


async def test_a_run_whose_manifest_is_not_recorded_is_in_doubt(stream, monkeypatch):
    """The broker has all of its events, so none is released as untried."""
    use_long_runs(monkeypatch)
    shop, record, failed = await stream.producer(), publisher.store.record, []

    async def fail_once(connection, destination, manifests, purpose):
        if not failed and len(entries := json.loads(manifests[0])) > 1:
            failed.extend(entries)
            raise OSError
        await record(connection, destination, manifests, purpose)

    monkeypatch.setattr(publisher.store, "record", fail_once)
    shop.append("a", *range(1, 13))
    async with shop.worker():
        query = "select error_ref from seapost.delivery_attempt_finish where error_ref is not null"
        references = await eventually_async(lambda: shop.rows(query))
    assert [one.startswith(("broker_unavailable-sent-", "no_results")) for (one,) in references] == [True] * len(failed)
