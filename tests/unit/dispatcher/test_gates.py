"""The window, queue and memory of per-endpoint gates."""

import asyncio
from types import SimpleNamespace

import pytest

from seapost.dispatcher.settings import DestinationSettings
from seapost.dispatcher.webhooks import gates
from seapost.dispatcher.webhooks.gates import Gate, GateCapacity, Gates

pytestmark = pytest.mark.req("WHK-05")


def _capacity(running_max=100):
    return GateCapacity(
        DestinationSettings(name="hooks").resolved(), running_max=running_max, window_first=2, window_max=4
    )


async def _turns():
    for _ in range(10):
        await asyncio.sleep(0)


async def _hold(gate, running, *, succeeded=True):
    async with gate.permit() as turn:
        if turn is not None:
            running.append(release := asyncio.Event())
            await release.wait()
            running.remove(release)
            turn.succeeded = succeeded
        return turn is not None


async def _cancel(tasks):
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


@pytest.mark.parametrize(("succeeded", "sizes"), [(True, [2, 3, 4, 4]), (False, [2, 1, 1, 1])])
async def test_the_window_follows_the_answers(monkeypatch, succeeded, sizes):
    """Cancellation, running or waiting, then returns all capacity."""
    monkeypatch.setattr(gates, "REVIEW_SECONDS", 3_600)
    gate, running = Gate(capacity := _capacity()), []
    tasks = [asyncio.create_task(_hold(gate, running, succeeded=succeeded)) for _ in range(10)]
    for size in sizes:
        await _turns()
        assert len(running) == size
        running[0].set()
    await asyncio.sleep(0)  # a waiter has its turn, and has not resumed
    await _cancel(tasks)
    assert (gate.is_idle, capacity.headroom) == (True, 50)


async def test_a_gate_that_does_not_move_turns_its_queue_away(monkeypatch):
    """Later work does not wait at all, and the returns are spread out."""
    monkeypatch.setattr(gates, "REVIEW_SECONDS", 0.01)
    gate, running = Gate(_capacity()), []
    tasks = [asyncio.create_task(_hold(gate, running)) for _ in range(10)]
    assert await asyncio.gather(*tasks[2:]) == [False] * 8
    monkeypatch.setattr(gates, "REVIEW_SECONDS", 3_600)
    assert gate.is_stuck
    assert not await _hold(gate, running)
    monkeypatch.setattr(gates, "REVIEW_SECONDS", 1)
    returns = [gate.return_seconds() for _ in range(10_000)]
    assert returns[250] > 5
    assert max(returns) == pytest.approx(300)
    await _cancel(tasks)


async def test_hanging_gates_leave_shared_capacity_and_idle_ones_are_forgotten():
    """A gate with work is never forgotten, or its endpoint would get a second window."""
    known, running = Gates(_capacity(running_max=8), count_max=10), []
    busy = [known.get(number, object)[0] for number in range(7)]
    tasks = [asyncio.create_task(_hold(gate, running)) for gate in busy[:5] for _ in range(2)]
    await _turns()
    assert len(running) == 4 + 3
    tasks += [asyncio.create_task(_hold(gate, running)) for gate in busy[5:]]
    await _turns()
    assert len(running) == 8
    for number in range(7, 1_000):
        known.get(number, object)
    assert len(known._gates) <= 20
    assert [known.get(number, object)[0] for number in range(7)] == busy
    await _cancel(tasks)


@pytest.fixture
def clock(monkeypatch):
    """The time of the gates, apart from that of the event loop."""
    time = SimpleNamespace(now=1e6, monotonic=lambda: time.now)
    monkeypatch.setattr(gates, "time", time)
    return time


async def _answer(gate, clock, how, seconds=0.0):
    async with gate.permit() as turn:
        turn.began_at, turn.succeeded, turn.is_limited = clock.now, how != "fail", how == "limit"
        clock.now += seconds


@pytest.mark.parametrize(
    ("history", "age", "seconds"),
    [
        (["fail"], 1e6, 1),
        (["fail", 100, "fail"], 1e6, 100),
        (["limit", 100, "limit"], 1e6, 100),
        (["fail", 1_000, "fail"], 1e6, 300),
        (["fail", 1_000, "fail"], 60, 60),
        (["fail", 1_000, "fail"], 0, 30),
        (["fail", 100, "fail", "ok"], 1e6, 1),
        (["limit", 100, "ok", "limit"], 1e6, 1),
        (["fail", 100, "fail", "resend"], 1e6, 1),
        (["fail", 100, "fail", "resend", 1, "fail"], 1e6, 101),
    ],
)
async def test_work_waits_as_long_as_the_outage_has_lasted(clock, history, age, seconds):
    """At most `backoff_max_seconds`, or its event's age. A success ends the outage, and a resend suspends it."""
    gate = Gate(_capacity())
    for step in history:
        if step == "resend":
            gate.note_resend()
        elif isinstance(step, str):
            await _answer(gate, clock, step)
        else:
            clock.now += step
    assert gate.return_seconds(age) == pytest.approx(seconds, abs=0.1)


async def test_a_probe_is_given_time_to_answer(clock):
    """One that hangs continues the outage. After a resend, it says nothing, because it began before the repair."""
    gate = Gate(_capacity())
    for _ in range(2):
        await _answer(gate, clock, "fail", 100)
    async with gate.permit() as turn:
        turn.began_at, turn.succeeded = clock.now, False
        assert gate.return_seconds() < 2
        clock.now += 20
        assert gate.return_seconds() == 100
        gate.note_resend()
        assert gate.return_seconds() == pytest.approx(20, abs=0.1)
    assert gate.return_seconds() < 21


async def test_a_line_has_the_pace_of_its_endpoint(clock):
    """Here one answer a second, and 25 in advance. A resend calls the line back."""
    gate = Gate(_capacity())
    for _ in range(2_500):
        gate.return_seconds()
    for _ in range(100):
        await _answer(gate, clock, "ok", 1)
    first, second = gate.return_seconds(), gate.return_seconds()
    assert second - first == pytest.approx(100 / 125)
    gate.note_resend()
    assert gate.return_seconds() == pytest.approx(1, abs=0.1)
