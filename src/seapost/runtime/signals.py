"""Handles stop signals (F16).

The first SIGTERM or SIGINT starts a graceful shutdown, the second releases all leases immediately, and the third exits
and leaves the leases to expire. During startup, when no leases are held, the first signal ends the process.
"""

import asyncio
import signal
from collections.abc import Callable, Generator
from contextlib import contextmanager
from threading import Event
from types import FrameType
from typing import Final

from seapost.database.forks import SIGNAL_OWNERS
from seapost.runtime.lifecycle.event_loop import exit_after

STOP_SIGNALS: Final = (signal.SIGTERM, signal.SIGINT)
ENDING_SIGNALS: Final = (signal.SIGTERM, signal.SIGHUP)
URGENT_ORDERS: Final = 2
BLOCKED_SECONDS: Final = 20.0


class StopSignals:
    """Counts stop signals and forwards them to a callback."""

    def __init__(self, task: asyncio.Task[object]) -> None:
        self._task = task
        self._stop: Callable[[], None] | None = None
        self.count = 0
        self.gave_up = False

    def passed_to(self, stop: Callable[[], None]) -> None:
        """Call `stop` for each of the first two signals, including those that have already arrived."""
        self._stop = stop
        for _ in range(min(self.count, URGENT_ORDERS)):
            stop()

    def order(self) -> None:
        """Handle one signal."""
        self.count += 1
        if self._stop is None or self.count > URGENT_ORDERS:
            self.gave_up = self._stop is not None
            self._task.cancel()
        else:
            self._stop()


@contextmanager
def stop_signals() -> Generator[StopSignals]:
    """Handle stop signals in the running event loop while the block runs."""
    task = asyncio.current_task()
    assert task is not None  # noqa: S101 - always called from a task
    loop = asyncio.get_running_loop()
    orders = StopSignals(task)

    def watch_loop(_number: int, _frame: FrameType | None) -> None:
        """Runs even while a handler blocks the loop. The loop receives the signal through its wakeup descriptor."""
        loop.call_soon_threadsafe(exit_after(BLOCKED_SECONDS, "a handler is blocking the event loop").cancel)

    for number in STOP_SIGNALS:
        loop.add_signal_handler(number, orders.order)
        signal.signal(number, watch_loop)
    SIGNAL_OWNERS.add(orders)
    try:
        yield orders
    finally:
        SIGNAL_OWNERS.discard(orders)
        for number in STOP_SIGNALS:
            loop.remove_signal_handler(number)


@contextmanager
def stopping() -> Generator[Event]:
    """Yield an event that SIGINT and SIGTERM set, so that the caller can stop after its current transaction."""
    stop = Event()
    previous: dict[int, Callable[..., object] | int | None] = {}

    def request_stop(_number: int, _frame: FrameType | None) -> None:
        stop.set()

    for number in STOP_SIGNALS:
        previous[number] = signal.signal(number, request_stop)
    try:
        yield stop
    finally:
        for number, handler in previous.items():
            signal.signal(number, handler)  # pyright: ignore[reportArgumentType]


@contextmanager
def interruptible() -> Generator[None]:
    """Raise `KeyboardInterrupt` on SIGTERM and SIGHUP inside the block, as Ctrl-C does.

    Use it around code that must stop its child processes on exit. Signals that are already ignored, such as SIGHUP
    under `nohup`, stay ignored.
    """

    def interrupt(_number: int, _frame: FrameType | None) -> None:
        if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:  # as for `... &` in a shell without job control
            raise KeyboardInterrupt
        signal.raise_signal(signal.SIGINT)  # a running event loop has its own SIGINT handler

    previous = {number: signal.getsignal(number) for number in ENDING_SIGNALS}
    handled = {number: handler for number, handler in previous.items() if handler is not signal.SIG_IGN}
    for number in handled:
        signal.signal(number, interrupt)
    try:
        yield
    finally:
        for number, handler in handled.items():
            signal.signal(number, handler)
