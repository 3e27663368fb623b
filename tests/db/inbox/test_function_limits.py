"""How many calls of an effect run at once by default, and the warnings that name it."""

import asyncio
import io
import json
import time
from dataclasses import replace

import pytest

from seapost import Inbox
from seapost.inbox.scheduling import function_queue
from seapost.telemetry import logging
from seapost.transport.deadline import BUSY
from tests.kit.consumer import NAME, PAID, Ordered, Paid, claim, consumer, request_of
from tests.kit.eventually import eventually_async
from tests.kit.parcels import codes

pytestmark = pytest.mark.req("DLV-24")


@pytest.fixture
def warned():
    """A function that returns the function and limit in each record of one log event."""
    logging.configure("info", stream := io.StringIO())
    yield lambda name, reason="": [
        (one["function"].rpartition(".")[2], one["limit"])
        for one in map(json.loads, stream.getvalue().splitlines())
        if one["event"] == name and reason in one["reason"]
    ]
    logging.configure()


async def deliver(running, claims):
    """Offer the events again while they are deferred, as a dispatcher does."""
    while claims:
        found = codes(await running.receiving.receive(request_of(claims)))
        assert set(found) <= {"applied", "deferred"}
        claims = [one for one, code in zip(claims, found, strict=True) if code == "deferred"]


async def test_calls_that_hang_keep_their_places_and_are_named_once(database, warned, monkeypatch):
    """No ninth call starts."""
    monkeypatch.setattr(function_queue, "SAMPLE_SECONDS", 0.002)
    inbox, started, released = Inbox(NAME), [], asyncio.Event()

    @inbox.effect(Ordered)
    async def export(event):
        started.append(event)
        await released.wait()

    async with consumer(database, inbox=inbox) as running:
        call = asyncio.gather(deliver(running, [claim() for _ in range(30)]))
        await eventually_async(lambda: warned("inbox.function_at_limit"))
        assert len(started) == 8
        released.set()
        await call
    assert warned("inbox.function_at_limit") == warned("inbox.function_at_limit", "they hang") == [("export", 8)]


@pytest.mark.parametrize(("concurrency", "limit"), [(None, 1), (4, 4)])
async def test_the_loop_runs_between_calls_that_block_it(database, warned, concurrency, limit):
    """They start together. An explicit concurrency stays."""
    inbox, turns, seen = Inbox(NAME), [], []

    @inbox.effect(Ordered, concurrency=concurrency)
    async def ask(_event):
        await asyncio.sleep(0)
        seen.append(len(turns))
        time.sleep(0.5)  # noqa: ASYNC251 - the mistake under test

    async with consumer(database, inbox=inbox) as running:
        call = asyncio.gather(deliver(running, [claim() for _ in range(4)]))
        while not call.done():
            turns.append(await asyncio.sleep(0.005))
        await call
    assert len(set(seen)) == len(seen) == 4
    assert warned("inbox.loop_starved") == [("ask", limit)]


@pytest.mark.scenario
async def test_a_function_that_computes_falls_to_one_call_and_its_neighbour_is_not_blamed(database, warned):
    """Its threads compete with the event loop for the interpreter lock."""
    inbox = Inbox(NAME)

    @inbox.effect(Ordered)
    def report(_event):
        until = time.thread_time() + 0.35
        while time.thread_time() < until:
            sum(range(10_000))

    @inbox.effect(Paid)
    async def mail(_event):
        for _ in range(3):
            time.sleep(0.0001)  # noqa: ASYNC251 - releases the lock, as any system call does
            await asyncio.sleep(0.01)

    async with consumer(database, inbox=inbox) as running:
        await deliver(running, [*(claim() for _ in range(12)), *(claim(PAID) for _ in range(16))])
    assert warned("inbox.loop_starved") == [("report", 1)]


@pytest.mark.parametrize("is_effect", [True, False])
async def test_events_that_find_no_place_are_given_back(database, is_effect):
    """There are four places, and the progress report releases the other two events while the call goes on."""
    inbox, started, released, reported = Inbox(NAME), [], asyncio.Event(), {}

    async def export(event):
        started.append(event)
        await released.wait()

    async def book(_transaction, event):
        await export(event)

    inbox.effect(Ordered, concurrency=4)(export) if is_effect else inbox.consumer(Ordered)(book)
    async with consumer(database, inbox=inbox) as running:
        request = replace(
            request_of([claim() for _ in range(6)]), on_progress=lambda one: reported.update(one.finished)
        )
        call = asyncio.gather(running.receiving.receive(request))
        await eventually_async(lambda: list(reported.values()) == [BUSY] * 2)
        released.set()
        assert sorted(codes(*await call)) == ["applied"] * 4 + ["deferred"] * 2
    assert len(started) == 4


@pytest.mark.parametrize(("fails", "expected"), [(lambda n: n % 4, [("mail", 8)]), (lambda n: n < 60, [])])
async def test_a_service_that_refuses_most_of_eight_calls_gets_advice(database, warned, fails, expected):
    """An outage gets none, because no `concurrency` would help."""
    inbox, numbers = Inbox(NAME), iter(range(100))

    @inbox.effect(Ordered)
    async def mail(_event):
        if fails(next(numbers)):
            raise ConnectionRefusedError

    async with consumer(database, inbox=inbox) as running:
        await running.receiving.receive(request_of([claim() for _ in range(100)]))
    assert warned("inbox.function_at_limit", "set `concurrency` to each worker's share") == expected
