"""External-effect handlers: concurrent, outside any transaction, once without a fault and at least once with one."""

import asyncio
import threading
from contextlib import asynccontextmanager
from dataclasses import replace
from types import SimpleNamespace
from uuid import uuid5

import pytest

from seapost import Inbox, Reject
from seapost.inbox.effects import recorder
from seapost.model.causes import cause_of, is_in_doubt
from seapost.model.errors import InvalidSetting
from tests.kit.consumer import NAME, Ordered, claim, consumer, request_of
from tests.kit.eventually import eventually_async
from tests.kit.parcels import codes

ERRORS = {"exit": SystemExit, "reject": Reject, "cancel": asyncio.CancelledError}


@pytest.fixture(params=["thread", "task"])
def mailer(request, database):
    """Starts an inbox whose effect records its idempotency key, then waits or raises as the event says."""

    @asynccontextmanager
    async def start(**limits):
        keys, for_threads, for_tasks, inbox = [], threading.Event(), asyncio.Event(), Inbox(NAME)
        doubts = []

        def must_wait(event, received):
            keys.append(received.idempotency_key)
            if event.do in ERRORS:
                raise ERRORS[event.do]
            return event.do == "wait"

        def send(event, received):
            if must_wait(event, received):
                for_threads.wait(60)

        async def send_async(event, received):
            if must_wait(event, received):
                await for_tasks.wait()

        def release():
            for_threads.set()
            for_tasks.set()

        async def deliver(claims, seconds=None):
            outcomes = await running.receiving.receive(replace(request_of(claims), timeout_seconds=seconds))
            doubts[:] = map(is_in_doubt, outcomes)
            return codes(outcomes)

        inbox.effect(Ordered, **limits)(send if request.param == "thread" else send_async)
        async with consumer(database, inbox=inbox) as running:
            yield SimpleNamespace(keys=keys, release=release, deliver=deliver, doubts=doubts, running=running)
            release()

    return start


@pytest.mark.req("DLV-14", "F81")
async def test_hundreds_run_at_once_without_a_connection_and_only_once(mailer):
    """Receipts come after the calls; neither a concurrent nor a later redelivery repeats one."""
    async with mailer(concurrency=200) as mail:
        claims = [claim(do="wait") for _ in range(200)]
        calls = asyncio.gather(mail.deliver(claims), mail.deliver(claims))
        await eventually_async(lambda: len(mail.keys) >= 200)
        stats = mail.running.pool.get_stats
        await eventually_async(lambda: stats()["pool_available"] == stats()["pool_size"])
        assert mail.running.receipts() == []
        mail.release()
        assert [*await calls, await mail.deliver(claims)] == [["applied"] * 200] * 3
        assert sorted(mail.keys) == sorted(str(uuid5(one.fence.event_id, NAME)) for one in claims)


async def test_each_event_has_its_own_outcome(mailer):
    """No exception leaves a receipt."""
    async with mailer() as mail:
        claims = [claim(do=word) for word in ("apply", "exit", "cancel", "reject")]
        assert await mail.deliver(claims) == ["applied", *["dependency_unavailable"] * 2, "handler_rejected"]
        assert mail.running.receipts() == [claims[0].fence.event_id]


@pytest.mark.parametrize("mailer", ["task"], indirect=True)
async def test_a_coroutine_times_out_and_its_retry_has_the_same_key(mailer):
    """The timeout leaves no receipt."""
    async with mailer(timeout_seconds=0.5) as mail:
        assert await mail.deliver([one := claim(do="wait")]) == ["timeout"]
        assert mail.running.receipts() == []
        mail.release()
        assert await mail.deliver([replace(one, attempt_number=2)]) == ["applied"]
        assert mail.keys == [mail.keys[0]] * 2


async def test_a_failure_leaves_doubt_unless_it_is_a_rejection(mailer):
    """The effect may have acted before it failed, and retirement must say so."""
    async with mailer() as mail:
        failed, rejected = await mail.running.receiving.receive(request_of([claim(do="exit"), claim(do="reject")]))
    assert (is_in_doubt(failed), cause_of(None, failed.reference)) == (True, "handler-SystemExit")
    assert not rejected.failure.may_have_applied


async def test_an_effect_that_outlives_its_call_is_not_repeated(mailer):
    """It gets its receipt anyway; the event behind the concurrency limit is not started."""
    async with mailer(concurrency=1) as mail:
        await mail.deliver([claim()])
        claims = [claim(do="wait"), claim()]
        assert await mail.deliver(claims, 0.5) == ["deferred"] * 2
        assert mail.doubts == [True, False]
        mail.release()
        await eventually_async(lambda: claims[0].fence.event_id in mail.running.receipts())
        assert len(mail.keys) == 2
        assert await mail.deliver(claims) == ["applied"] * 2
        assert len(mail.keys) == 3


async def test_a_failed_receipt_is_written_later_without_a_second_call(mailer, database, monkeypatch):
    """The event is not acknowledged until then, and other content under its id is a conflict."""
    monkeypatch.setattr(recorder, "RECORD_AGAIN_SECONDS", 0.05)
    async with mailer() as mail:
        admin, one = database.connect(autocommit=True), claim()
        admin.execute("alter table seapost.inbox_receipt add constraint broken check (false)")
        call = asyncio.create_task(mail.deliver([one]))
        await eventually_async(lambda: mail.keys)
        call.cancel()
        assert await mail.deliver([one], 0.3) == ["deferred"]
        assert mail.doubts == [True]
        admin.execute("alter table seapost.inbox_receipt drop constraint broken")
        await eventually_async(mail.running.receipts)
        other = claim(do="other", eventId=str(one.fence.event_id))
        assert await mail.deliver([one, other]) == ["applied", "digest_conflict"]
        assert len(mail.keys) == 1


def _generator(_first, _second):
    yield


async def _async_generator(_first, _second):
    yield


@pytest.mark.parametrize("register", [Inbox.effect, Inbox.consumer])
@pytest.mark.parametrize("handler", [_generator, _async_generator, lambda _first, _second: asyncio.sleep(0)])
async def test_a_handler_whose_body_did_not_run_is_not_acknowledged(database, register, handler):
    """Calling it only creates a generator or a coroutine."""
    register(inbox := Inbox(NAME), Ordered)(handler)
    async with consumer(database, inbox=inbox) as running:
        assert codes(await running.receiving.receive(request_of([claim()]))) == ["dependency_unavailable"]


@pytest.mark.parametrize("field", ["timeout_seconds", "concurrency"])
@pytest.mark.parametrize("value", [0, -1, 10**6, float("nan"), "5", True])
def test_a_bad_limit_is_refused_by_name(field, value):
    """At registration."""
    with pytest.raises(InvalidSetting, match=f"{field}: must be"):
        Inbox(NAME).effect(Ordered, **{field: value})
