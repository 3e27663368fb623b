"""Tells whether a call starves the event loop, which also renews leases and writes receipts (DLV-24)."""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from functools import lru_cache, partial
from threading import get_ident
from time import monotonic, process_time, thread_time
from typing import Any, Final

from seapost.inbox.scheduling.stepping import stepped

HELD_SECONDS_MIN: Final = 0.01  # a call that blocks or computes for less is not judged
READING_SECONDS: Final = HELD_SECONDS_MIN / 10  # how long a reading of the CPU clocks is reused
LAG_SECONDS: Final = 0.02  # a thread's computing matters only if the loop learns of its end this late
PAUSE_SECONDS: Final = 0.2  # time for the loop to renew leases and write receipts
STARVED_SECONDS: Final = 1.0  # summed over calls, so that one short stall lowers no limit


class Usage:
    """What one call takes from the process. Create and stop it in the call's thread."""

    def __init__(self) -> None:
        self.began_at = self.ended_at = monotonic()
        self.blocked_seconds = 0.0
        self.thread_seconds, self.process_seconds = _cpu_seconds(get_ident(), self.began_at // READING_SECONDS)

    def stop(self) -> None:
        """The call has ended."""
        self.ended_at = monotonic()
        thread, process = _cpu_seconds(get_ident(), self.ended_at // READING_SECONDS)
        self.thread_seconds, self.process_seconds = thread - self.thread_seconds, process - self.process_seconds


@lru_cache(maxsize=16)
def _cpu_seconds(_thread: int, _period: float) -> tuple[float, float]:
    """Each clock costs a system call, so the quick calls of one thread and period share a reading."""
    return thread_time(), process_time()


class Starvation:
    """Observes the calls of one function."""

    def __init__(self) -> None:
        self._seconds = self._paused_until = 0.0

    def timed(self, call: Coroutine[Any, Any, object], usage: Usage) -> Awaitable[object]:
        """Await a call and time its steps. After a long step, all calls pause, so that they cannot block in a row."""
        return stepped(call, partial(self._step, usage), self._pause)

    def _pause(self) -> Iterator[object]:
        while (seconds := self._paused_until - monotonic()) > 0:
            yield from asyncio.sleep(seconds).__await__()

    def _step(self, usage: Usage, resume: Callable[[object], object], value: object) -> object:
        began = monotonic()
        try:
            return resume(value)
        finally:
            usage.blocked_seconds += (seconds := monotonic() - began)
            if seconds > 2 * PAUSE_SECONDS:
                self._paused_until = monotonic() + PAUSE_SECONDS

    def observe(self, usage: Usage, calls: int, now: float, *, is_throttled: bool) -> bool:
        """One of `calls` concurrent calls has ended. Returns whether the function starves the loop.

        Args:
            is_throttled: the limit has fallen to one, so a thread that computes no longer shows in the loop's lag.
        """
        held = usage.blocked_seconds or usage.thread_seconds
        is_constant = 2 * held * calls > usage.ended_at - usage.began_at  # together, over half of the time
        if usage.blocked_seconds:  # steps also take long while other threads hold the interpreter lock
            starves = is_constant and held > 3 * (usage.process_seconds - usage.thread_seconds)
        elif is_throttled:
            starves = is_constant
        else:  # the loop is late, and these calls use a third of the process's CPU time
            starves = now - usage.ended_at > LAG_SECONDS and 3 * held * calls > usage.process_seconds
        starves &= held > HELD_SECONDS_MIN
        self._seconds = min(self._seconds + held, STARVED_SECONDS) if starves else 0.75 * self._seconds
        return self._seconds >= STARVED_SECONDS
