"""Handler threads share one queue of calls, and end when they are not needed."""

import asyncio
import threading
from unittest.mock import Mock

from seapost import Inbox
from seapost.inbox.drivers import Transactions
from seapost.inbox.scheduling import workers
from tests.kit.eventually import eventually_async


async def nothing():
    """An empty call."""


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


async def test_quick_calls_share_a_thread_and_wake_the_loop_once(monkeypatch):
    """The loop is held until all have run, so it cannot have helped."""
    loop, pool, threads, done = asyncio.get_running_loop(), workers.Workers(Inbox("any")), [], threading.Event()
    await burst(pool, 4)
    monkeypatch.setattr(loop, "call_soon_threadsafe", wake := Mock(wraps=loop.call_soon_threadsafe))
    may_begin = threading.Event()

    async def work():
        threads.append(threading.current_thread())
        if len(threads) == 20:
            done.set()

    def wait_for_all(self, bell, loop, drain=workers.Workers._drain):
        may_begin.wait(20)
        drain(self, bell, loop)

    monkeypatch.setattr(workers.Workers, "_drain", wait_for_all)
    calls = [pool.start(work, is_async=False) for _ in range(20)]
    may_begin.set()
    assert done.wait(20)
    assert (len(set(threads)), wake.call_count) == (1, 1)
    assert await asyncio.gather(*calls) == [None] * 20
    await pool.aclose()


async def test_a_call_does_not_wait_behind_one_that_hangs():
    """Nor does a thread start that no call needs, because each may keep a connection."""
    pool, release, threads = workers.Workers(Inbox("any")), threading.Event(), set()

    async def work():
        threads.add(threading.current_thread())

    async def hang():
        release.wait(20)

    hung = pool.start(hang, is_async=False)
    for _ in range(200):
        assert await asyncio.gather(*(pool.start(work, is_async=False) for _ in range(2))) == [None] * 2
    assert not hung.done()
    assert len(threads) <= 2
    release.set()
    await hung
    await pool.aclose()


class SlowToClose(Transactions):
    """The first `idle` after `use` waits for `release`. A new thread can be idle before its first call."""

    threads, open, close, is_used = 3, None, None, False

    def __init__(self) -> None:
        self.entered, self.release = threading.Event(), threading.Event()

    async def use(self):
        """As a call that opens a connection."""
        self.is_used = True

    def idle(self):
        """As a connection that hangs while it closes."""
        if self.is_used and not self.entered.is_set():
            self.entered.set()
            self.release.wait(60)


async def test_a_thread_that_is_closing_its_connection_holds_up_no_other_call(monkeypatch):
    """It is the thread that the loop wakes first."""
    monkeypatch.setattr(workers, "IDLE_SECONDS", 0.001)
    pool = workers.Workers(Inbox("any", transactions=(adapter := SlowToClose())))
    await pool.start(adapter.use, is_async=False)
    await eventually_async(adapter.entered.is_set)
    calls = [pool.start(nothing, is_async=False) for _ in range(3)]
    try:
        await eventually_async(lambda: all(one.done() for one in calls))
    finally:
        adapter.release.set()
        await pool.aclose()


async def test_a_call_fails_alone_if_no_thread_can_start(monkeypatch):
    """The next call gets one."""
    pool, error = workers.Workers(Inbox("any")), RuntimeError("can't start new thread")
    with monkeypatch.context() as patch:
        patch.setattr(threading.Thread, "start", Mock(side_effect=error))
        assert await asyncio.gather(*(pool.start(nothing, is_async=False) for _ in range(2))) == [error] * 2
    await burst(pool, 2)
    await pool.aclose()
