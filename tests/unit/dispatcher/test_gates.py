"""The window, queue and memory of per-endpoint gates."""

import asyncio

import pytest

from seapost.dispatcher.settings import DestinationSettings
from seapost.dispatcher.webhooks import gates
from seapost.dispatcher.webhooks.gates import Capacity, Gate, Gates

pytestmark = pytest.mark.req("WHK-05")


def _capacity(running_max=100):
    return Capacity(DestinationSettings(name="hooks"), running_max=running_max, window_first=2, window_max=4)


async def _turns():
    for _ in range(10):
        await asyncio.sleep(0)


async def _hold(gate, running, *, succeeded=True):
    async with gate.turn() as turn:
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
    assert (gate.is_idle, capacity.spare) == (True, 50)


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
