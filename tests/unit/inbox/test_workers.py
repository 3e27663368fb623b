"""Handler threads end when they are not needed."""

import asyncio
import threading

from seapost import Inbox
from seapost.inbox.scheduling import workers
from tests.kit.eventually import eventually_async


async def burst(pool, size):
    """Run so many calls at once, and return their threads."""
    together, threads = threading.Barrier(size), []

    async def work():
        threads.append(threading.current_thread())
        together.wait(20)

    assert await asyncio.gather(*(pool.start(work, is_async=False) for _ in range(size))) == [None] * size
    return threads


async def test_idle_threads_end_except_the_one_for_a_lone_event(monkeypatch):
    """A later burst gets new threads."""
    monkeypatch.setattr(workers, "RETIRE_SECONDS", 0.001)
    pool = workers.Workers(Inbox("any"))
    for _ in range(2):
        threads = await burst(pool, 5)
        await eventually_async(lambda threads=threads: sum(one.is_alive() for one in threads) == 1)
        assert await burst(pool, 1) == [one for one in threads if one.is_alive()]
    await pool.aclose()
    await eventually_async(lambda: not any(one.is_alive() for one in threads))


async def test_a_thread_that_got_work_as_it_timed_out_stays(monkeypatch):
    """No call is handed to a thread that is ending."""
    monkeypatch.setattr(workers, "RETIRE_SECONDS", 0.0001)
    pool = workers.Workers(Inbox("any"))
    for _ in range(100):
        await burst(pool, 3)
    await pool.aclose()
