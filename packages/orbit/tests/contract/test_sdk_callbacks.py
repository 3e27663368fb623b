"""Whatever a callback returns, raises or fails to do, the server sees an ACK only after a completed handler."""

import asyncio
import contextlib
import functools
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from orbit.sdk import HistoryExpired
from packages.orbit.tests.kit.consumer_scripts import base_url, give, hasty, refuses_the_first_event, serve_acks
from packages.orbit.tests.kit.scripted_server import acked, delivery, error, pull_done, scripted_server
from packages.orbit.tests.kit.sdk_flavours import Consuming
from tests.kit.eventually import eventually_async

pytestmark = pytest.mark.req("orbit:SDK-09")


class Abort(BaseException):
    """Not an Exception."""


async def two_events(peer):
    """Deliver events 1 and 2, one per pull, and answer every ACK."""
    await peer.greet()
    waiting = [1, 2]
    while True:
        frame = await peer.receive()
        if frame["type"] == "ack":
            await peer.send(acked(frame))
        elif waiting:
            await peer.send(delivery(frame, waiting.pop(0)), pull_done(frame, 1))


async def drops(peer):
    """Lose the connection."""
    await peer.greet()
    peer.cut()


@contextlib.asynccontextmanager
async def running(flavour, handler, scripts=(two_events,), **options):
    """A consumer that gets the handler unadapted; `acks()` is what the server has received."""
    errors = []
    options = {"on_error": lambda _, raised: errors.append(raised)} | options
    async with scripted_server(*scripts) as server, asyncio.timeout(15):
        consumer = flavour.kind("EventConsumer")(base_url(server), "t", "sub_1", handler, **options)
        hasty(consumer)
        run = Consuming(consumer, flavour)
        run.errors = errors
        run.acks = lambda: [one["delivery_id"] for p in server.peers for one in p.received if one["type"] == "ack"]
        try:
            yield run
        finally:
            if not run.running.done():
                await run.stop(grace=0)


def _generator(_event):
    yield


async def _async_generator(_event):
    yield


class _GeneratorObject:
    def __call__(self, _event):
        yield


@pytest.mark.parametrize("form", ["async def", "wrapper", "missing await", "task", "future"])
async def test_deferred_work_decides_the_ack(flavour, form):
    """Event 1 fails only after its handler has been suspended, so only event 2 is acknowledged."""
    stored = []

    async def store(event):
        await asyncio.sleep(0)
        await refuses_the_first_event(event)
        stored.append(event.sequence)

    async def indirect(event):
        return asyncio.create_task(store(event)) if form == "task" else store(event)

    with ThreadPoolExecutor(1) as pool:
        handler = {
            "async def": store,
            "wrapper": lambda event: store(event=event),
            "future": lambda event: pool.submit(asyncio.run, store(event)),
        }.get(form, indirect)
        async with running(flavour, handler, capacity=1) as run:
            await eventually_async(run.acks)
    assert (run.acks(), stored, [type(one) for one in run.errors]) == (["dlv_2"], [2], [OSError])


async def test_coroutine_handlers_share_a_loop_and_can_stop_the_consumer(flavour):
    """Two handlers meet at an asyncio barrier, call `stop`, and are both acknowledged."""
    barrier = asyncio.Barrier(2)

    async def handler(_event):
        await barrier.wait()
        return run.consumer.stop()

    async with running(flavour, handler) as run:
        await run.running
    assert sorted(run.acks()) == ["dlv_1", "dlv_2"]


@pytest.mark.parametrize("name", ["handler", "on_error"])
@pytest.mark.parametrize("bad", [_generator, _async_generator, functools.partial(_generator), _GeneratorObject(), 7])
def test_a_callback_that_cannot_run_is_refused_by_name(flavour, name, bad):
    """The constructor raises."""
    with pytest.raises(TypeError, match=f"^{name} must"):
        flavour.kind("EventConsumer")("http://127.0.0.1:9", "t", "sub_1", **{"handler": print, name: bad})


@pytest.mark.parametrize("lazy", [_generator, _async_generator, contextlib.contextmanager(_generator)])
async def test_a_wrapped_generator_is_reported_and_not_acknowledged(flavour, lazy):
    """The constructor cannot see through a wrapper; the returned value gives it away."""
    async with running(flavour, lambda event: lazy(_event=event)) as run:
        await eventually_async(lambda: len(run.errors) + len(run.acks()) == 2)
    assert [str(one) for one in run.errors] == ["handler must not return a generator: its body has not run"] * 2
    assert run.acks() == []


async def test_a_handler_that_cancels_its_task_costs_no_capacity(flavour):
    """With capacity 1 the next event is still handled."""

    async def handler(event):
        if event.sequence == 1:
            asyncio.current_task().cancel()
            await asyncio.Event().wait()

    async with running(flavour, handler, capacity=1) as run:
        assert await eventually_async(run.acks) == ["dlv_2"]
    assert "cancelled" in str(*run.errors)


@pytest.mark.parametrize("name", ["handler", "on_error"])
async def test_a_base_exception_is_raised_by_run(flavour, name):
    """It does not end a worker silently, and the event is not acknowledged."""

    async def abort(*_):
        raise Abort

    async with running(flavour, **{"handler": refuses_the_first_event, name: abort}) as run:
        with pytest.raises(Abort):
            await run.running
    assert "dlv_1" not in run.acks()


async def test_an_async_on_error_is_awaited_within_the_grace_period(flavour):
    """It gets connection and handler errors; `run` waits for it although the connection is closed."""
    told = []

    async def on_error(event, _error):
        await eventually_async(lambda: run.acks() and run.consumer._socket is None)
        told.append(event and event.sequence)

    async with running(flavour, refuses_the_first_event, (drops, two_events), on_error=on_error) as run:
        await eventually_async(run.acks)
        await run.stop()
    assert set(told) == {None, 1}


async def test_errors_beyond_a_hung_on_error_are_logged(flavour, monkeypatch, caplog):
    """The consumer reconnects, handles events and stops; the calls that wait are bounded."""
    monkeypatch.setattr("orbit.sdk.consumer_base.REPORTS_MAX", 1)
    scripts = (drops, two_events)
    async with running(flavour, refuses_the_first_event, scripts, on_error=lambda *_: asyncio.Event().wait()) as run:
        assert await eventually_async(run.acks) == ["dlv_2"]
        await eventually_async(lambda: "the disk is full" in caplog.text)


@pytest.mark.req("orbit:SDK-15")
async def test_a_handler_that_ignores_cancellation_is_logged_and_abandoned(flavour, monkeypatch, caplog):
    """The other event is acknowledged and `stop` returns; the late return acknowledges nothing."""
    for name in ("callbacks.CANCEL", "consumer.CANCEL", "consumer.POLL", "consuming.LEASE"):
        monkeypatch.setattr(f"orbit.sdk.{name}_SECONDS", 0.05)
    release = threading.Event()

    async def handler(event):
        while event.sequence == 1 and not release.is_set():
            with contextlib.suppress(asyncio.CancelledError):
                await eventually_async(release.is_set)

    async with running(flavour, handler) as run:
        try:
            await eventually_async(lambda: run.acks() and "is still running" in caplog.text)
            await run.stop(grace=0)
        finally:
            release.set()
        await eventually_async(lambda: run.consumer.stats.running == 0)
    assert run.acks() == ["dlv_2"]


@pytest.mark.req("orbit:WSS-15")
async def test_a_hung_handler_does_not_hide_expired_history(flavour, monkeypatch):
    """`run` raises when the grace period is over."""
    monkeypatch.setattr("orbit.sdk.consuming.GRACE_SECONDS", 0.05)

    async def expires(peer):
        await peer.greet()
        await give(peer, 1)
        pull = await peer.expect("pull")
        await peer.send(error("EVENT_HISTORY_EXPIRED", fatal=False, request_id=pull["request_id"]))
        await serve_acks(peer)

    async with running(flavour, lambda _: asyncio.Event().wait(), (expires,)) as run:
        with pytest.raises(HistoryExpired):
            await run.running
    assert run.acks() == []


PROGRAM = """
import asyncio, sys, threading
from orbit.sdk import AsyncEventConsumer, EventConsumer

async def leave():
    sys.exit(7)

def consumer(kind, hang):
    return kind(sys.argv[1], "t", "sub_1", lambda event: hang().wait() if event.sequence == 1 else leave())

if sys.argv[2] == "asynchronous":
    asyncio.run(consumer(AsyncEventConsumer, asyncio.Event).run())
else:
    consumer(EventConsumer, threading.Event).run()
"""


@pytest.mark.req("orbit:SDK-15")
async def test_the_process_exits_while_a_handler_hangs(flavour):
    """Another handler calls `sys.exit(7)`; neither event is acknowledged."""
    async with scripted_server(two_events) as server:
        process = await asyncio.create_subprocess_exec(sys.executable, "-c", PROGRAM, base_url(server), flavour.name)
        try:
            assert await asyncio.wait_for(process.wait(), 30) == 7
        finally:
            if process.returncode is None:
                process.kill()
    assert {frame["type"] for frame in server.peers[0].received} == {"hello", "pull"}
