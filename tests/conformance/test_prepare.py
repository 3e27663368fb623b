"""`prepare=`: a call to another service outside any transaction, whose result the handler writes once."""

import asyncio
import threading
from collections import Counter
from contextlib import asynccontextmanager
from dataclasses import replace
from types import SimpleNamespace
from uuid import uuid5

import pytest

from seapost import Inbox, Reject, Retry
from seapost.inbox.receiving.receive import Receiving
from seapost.model.errors import InvalidSetting
from tests.conformance.inbox_rig import PLAIN_KINDS, Handle, ids, in_style_of, rig_of
from tests.kit.consumer import NAME, Ordered, claim, request_of
from tests.kit.eventually import eventually_async
from tests.kit.parcels import codes

pytestmark = pytest.mark.req("DLV-14", "AMB-35")

RETURNED = {"returns retry": Retry("later", code="revision_gap"), "returns lock": threading.Lock()}
RAISED = {"raises": LookupError, "rejects": Reject}


@asynccontextmanager
async def quoting(rig, *, is_async=True, is_batch=False, **limits):  # noqa: C901
    """An inbox whose `prepare` returns the idempotency key, and whose handler takes it out and stores it."""
    asked, written, for_tasks, inbox = Counter(), Counter(), asyncio.Event(), Inbox(NAME, transactions=rig.transactions)
    rig.release.clear()

    def quote(event, received):
        asked[received.event_id] += 1
        if event.do == "wait" and not is_async:
            rig.release.wait(60)
        if event.do in RAISED:
            raise RAISED[event.do]
        return RETURNED.get(event.do, {"key": received.idempotency_key})

    async def quote_async(event, received):
        result = quote(event, received)
        if event.do == "wait":
            await for_tasks.wait()
        return result

    async def write(handed, event, prepared, received):
        rows = list(zip(event, prepared, received, strict=True)) if is_batch else [(event, prepared, received)]
        for one, quoted, about in rows:
            written[about.event_id] += 1
            values = f"'{about.event_id}', '{quoted.pop('key')}'"
            await Handle(rig, handed).sql(f"insert into public.effect (event_id, state) values ({values})")  # noqa: S608
            if one.do == "write fails":
                raise LookupError

    def release():
        rig.release.set()
        for_tasks.set()

    async def deliver(claims, seconds=None):
        return codes(await receiving.receive(replace(request_of(claims), timeout_seconds=seconds)))

    register = inbox.batch if is_batch else inbox.consumer
    register(Ordered, prepare=quote_async if is_async else quote, **limits)(in_style_of(rig, write))
    async with Receiving(inbox, *rig.pools) as receiving:
        try:
            yield SimpleNamespace(asked=asked, written=written, release=release, deliver=deliver, receiving=receiving)
        finally:
            release()


def keys(claims):
    """The idempotency keys, in the order of the event IDs."""
    return [str(uuid5(event_id, NAME)) for event_id in ids(claims)]


@pytest.mark.parametrize("library", PLAIN_KINDS)
async def test_a_rerun_gets_the_result_again_without_a_second_call(library, database, route):
    """A neighbour's rollback repeats the write only, and a redelivery repeats neither."""
    opened = rig_of(library, database, route.dsn, prepared=route.prepared, behind_pooler=route.dsn != database.dsn)
    async with opened as rig:
        for is_batch in (False, True):
            async with quoting(rig, is_batch=is_batch) as shop:

                async def rerun():
                    claims = [*(claim() for _ in range(5)), claim(do="write fails")]
                    assert await shop.deliver(claims) == [*["applied"] * 5, "dependency_unavailable"]
                    assert await shop.deliver(claims[:5]) == ["applied"] * 5
                    assert rig.effects(claims, "state") == keys(claims[:5])
                    return any(shop.written[event_id] > 1 for event_id in ids(claims[:5]))

                await eventually_async(rerun, what="a rerun")
                assert set(shop.asked.values()) == {1}


@pytest.mark.req("F81")
@pytest.mark.parametrize("is_async", [False, True])
async def test_hundreds_wait_at_once_without_a_connection(database, is_async):
    """A quick event does not wait for them, and a concurrent redelivery joins their calls."""
    async with (
        rig_of("psycopg-async", database) as rig,
        quoting(rig, is_async=is_async, prepare_concurrency=201) as shop,
    ):
        claims, quick, stats = [claim(do="wait") for _ in range(200)], claim(), rig.pools[0].get_stats
        calls = asyncio.gather(shop.deliver([*claims, quick]), shop.deliver(claims))
        await eventually_async(lambda: len(shop.asked) == 201 and rig.receipts([quick]))
        await eventually_async(lambda: stats()["pool_available"] == stats()["pool_size"])
        assert rig.receipts(claims) == []
        shop.release()
        assert await calls == [["applied"] * 201, ["applied"] * 200]
        assert rig.effects(claims, "state") == keys(claims)
        assert set(shop.asked.values()) == {1}


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.alone
async def test_a_failed_prepare_is_its_events_outcome(database, is_async):
    """The handler does not run, and each new attempt calls `prepare` again."""
    async with rig_of("psycopg", database) as rig, quoting(rig, is_async=is_async, prepare_timeout_seconds=1) as shop:
        failing = {
            **({"wait": "timeout"} if is_async else {}),  # a thread is never timed out
            "raises": "dependency_unavailable",
            "rejects": "handler_rejected",
            "returns retry": "revision_gap",
            "returns lock": "dependency_unavailable",
            "write fails": "dependency_unavailable",
        }
        claims = [claim(do=word) for word in failing]
        assert await shop.deliver([*claims, claim()]) == [*failing.values(), "applied"]
        assert rig.effects(claims) == rig.receipts(claims) == []
        assert not any(shop.written[event_id] for event_id in ids(claims[:-1]))
        shop.release()
        assert await shop.deliver(claims) == ["applied" if one == "timeout" else one for one in failing.values()]
        assert [shop.asked[event_id] for event_id in ids(claims)] == [2] * len(claims)


@pytest.mark.req("DLV-23")
async def test_a_result_that_outlives_its_call_is_written(database):
    """No redelivery is needed for that. The event behind the concurrency limit was not started."""
    async with rig_of("psycopg-async", database) as rig, quoting(rig, prepare_concurrency=1) as shop:
        assert await shop.deliver([claim()]) == ["applied"]
        slow, queued = claim(do="wait"), claim()
        assert await shop.deliver([slow, queued], 1) == ["deferred"] * 2
        assert (shop.asked[slow.fence.event_id], shop.asked[queued.fence.event_id]) == (1, 0)
        shop.release()
        await eventually_async(lambda: rig.receipts([slow]))
        assert await shop.deliver([queued]) == ["applied"]
        assert await shop.deliver([slow]) == ["applied"]
        assert (shop.asked[slow.fence.event_id], rig.effects([slow], "state")) == (1, keys([slow]))


@pytest.mark.req("F16")
async def test_a_stop_writes_what_was_prepared_and_prepares_nothing_more(database):
    """Otherwise the next process would repeat the call."""
    async with rig_of("psycopg-async", database) as rig, quoting(rig, prepare_concurrency=2) as shop:
        claims = [claim(do="wait") for _ in range(4)]
        call = asyncio.create_task(shop.deliver(claims))
        await eventually_async(lambda: len(shop.asked) == 2)
        shop.receiving.stop()
        shop.release()
        assert await call == ["applied", "applied", "deferred", "deferred"]
        assert sorted(shop.asked) == rig.effects(claims) == ids(claims[:2])


@pytest.mark.parametrize("register", [Inbox.consumer, Inbox.batch])
@pytest.mark.parametrize(
    ("options", "handler", "message"),
    [
        ({"prepare_timeout_seconds": 0}, None, "prepare_timeout_seconds: must be"),
        ({"prepare_concurrency": True}, None, "prepare_concurrency: must be"),
        ({"prepare": lambda: None}, None, r"prepare: must be a function of \(event\)"),
        ({"prepare": "quote"}, None, r"prepare: must be a function of \(event\)"),
        ({}, lambda _transaction, _event: None, r"must take \(transaction, event, prepared\)"),
        ({}, lambda _transaction, _event, received: received, r"must take \(transaction, event, prepared\)"),
    ],
)
def test_a_mistake_is_refused_at_registration(register, options, handler, message):
    """A third parameter called `received` would silently get the prepared value."""
    with pytest.raises(InvalidSetting, match=message):
        register(Inbox(NAME), Ordered, **{"prepare": lambda _event: None, **options})(handler)
