"""Detects a function that leaves the worker's event loop no time for its other work (DLV-24).

The loop that runs `async def` functions also renews leases and writes receipts. A coroutine that blocks stops that
work. Threads that compute delay it too, because they compete for the interpreter lock. If a lease expires meanwhile,
another worker may repeat the event. So each call is timed, and the time of those that starve the loop is added up.

For example, an `async def` effect uses a blocking HTTP client, which takes 0.5 s. Eight such calls in a row would stop
the loop for 4 s. Instead, after any stretch of over 0.4 s without an `await`, the function's calls pause for 0.2 s, in
which the loop catches up. After two calls the sum has reached 1 s. `FunctionQueue`, which counts the function's calls,
then logs a warning. `Ramp`, which sets how many may run at once, lowers that limit from 8 to 1.

The cost is throughput: with the pauses, those calls take 0.7 s each. Nothing can interrupt a call while it blocks, and
a `concurrency` that the application has set is never lowered.
"""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from functools import lru_cache, partial
from threading import get_ident
from time import monotonic, process_time, thread_time
from typing import Any, Final

from seapost.inbox.scheduling.stepping import stepped

BUSY_SECONDS_MIN: Final = 0.01  # a call that blocks or computes for less is not judged
READING_SECONDS: Final = BUSY_SECONDS_MIN / 10  # how long a reading of the CPU clocks is reused
LAG_SECONDS: Final = 0.02  # a thread's computing matters only if the loop learns of its end this late
PAUSE_SECONDS: Final = 0.2  # time for the loop to renew leases and write receipts
STARVED_SECONDS: Final = 1.0  # summed over calls, so that one short stall lowers no limit


class Usage:
    """The time that one call has taken from the process. Create and stop it in the call's thread.

    Attributes:
        blocked_seconds: how long a coroutine has run between its `await`s. It stays 0 for a synchronous function.
        thread_seconds, process_seconds: after `stop`, the CPU time that the thread and the process used meanwhile.
    """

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
    """The CPU time of this thread and of the process. Reading it is slow, so the arguments serve as a cache key."""
    return thread_time(), process_time()


class Starvation:
    """Observes the calls of one function."""

    def __init__(self) -> None:
        self._seconds = self._paused_until = 0.0

    def timed(self, call: Coroutine[Any, Any, object], usage: Usage) -> Awaitable[object]:
        """Await a call, and time each step from one `await` to the next. After a long step, all calls pause."""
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
        """Record that one of `calls` concurrent calls has ended, and return whether the function starves the loop.

        A call counts if it was busy for over 10 ms, and is the likely cause of the delay:

        - A coroutine is the cause if the calls together block the loop for over half of the time. Its steps also take
          long while other threads hold the interpreter lock, so it is excused if those threads used much CPU time.
        - A thread is the cause if the loop learns late of its end, and the calls use a third of the process's CPU time.

        Args:
            is_throttled: the limit has fallen to one, so a thread that computes no longer shows in the loop's lag.
        """
        busy_seconds = usage.blocked_seconds or usage.thread_seconds
        is_constant = 2 * busy_seconds * calls > usage.ended_at - usage.began_at  # over half of the time, together
        if usage.blocked_seconds:  # steps also take long while other threads hold the interpreter lock
            starves = is_constant and busy_seconds > 3 * (usage.process_seconds - usage.thread_seconds)
        elif is_throttled:
            starves = is_constant
        else:  # the loop is late, and these calls use a third of the process's CPU time
            starves = now - usage.ended_at > LAG_SECONDS and 3 * busy_seconds * calls > usage.process_seconds
        starves &= busy_seconds > BUSY_SECONDS_MIN
        self._seconds = min(self._seconds + busy_seconds, STARVED_SECONDS) if starves else 0.75 * self._seconds
        return self._seconds >= STARVED_SECONDS
