"""In-process wake-ups for waiting pulls after a result, a resume or a retry is committed (WSS-17).

A wake-up is only a hint and does not reach other processes. Waiting pulls also poll the database (WSS-08), so a lost
wake-up costs at most one polling interval. The hub starts no task and stores only the open listeners. It belongs to one
event loop: call `wake_queue` and `wake_subscription` from that loop, after the commit.
"""

import asyncio
from collections.abc import Generator, Iterable
from contextlib import contextmanager


class Listener:
    """The listener of one pull. A wake-up that arrives outside `wait` is kept for the next call."""

    __slots__ = ("_waiter", "_woken", "application_id")

    def __init__(self, application_id: str | None = None) -> None:
        self.application_id = application_id
        self._woken = False
        self._waiter: asyncio.Future[None] | None = None

    def wake(self) -> None:
        """End the current or the next `wait`."""
        self._woken = True
        if self._waiter is not None:
            _release(self._waiter)

    async def wait(self, timeout_seconds: float) -> bool:
        """Wait up to `timeout_seconds` for a wake-up. Only one caller may wait at a time.

        Returns:
            Whether a wake-up arrived before or during the wait. The call consumes it.
        """
        if not self._woken and timeout_seconds > 0:
            loop = asyncio.get_running_loop()
            waiter = self._waiter = loop.create_future()
            alarm = loop.call_later(timeout_seconds, _release, waiter)
            try:
                await waiter
            finally:
                alarm.cancel()
                self._waiter = None
        woken, self._woken = self._woken, False
        return woken


class WakeHub:
    """Routes the wake-ups of a process to its listeners."""

    def __init__(self) -> None:
        self._of_queue: dict[str, set[Listener]] = {}
        self._of_subscription: dict[str, set[Listener]] = {}

    @property
    def listening(self) -> int:
        """How many listeners are open."""
        return sum(len(listeners) for listeners in self._of_subscription.values())

    def wake_queue(self, queue_id: str | None, application_ids: Iterable[str | None] = ()) -> None:
        """Wake the queue's listeners that receive results of these applications; None (no result) does nothing."""
        wanted = {None, *application_ids}
        for listener in self._of_queue.get(queue_id or "", ()):
            if listener.application_id in wanted:
                listener.wake()

    def wake_subscription(self, subscription_id: str | None) -> None:
        """Wake the subscription's listeners after a resume or a retry; None does nothing."""
        for listener in self._of_subscription.get(subscription_id or "", ()):
            listener.wake()

    @contextmanager
    def listen(self, queue_id: str, subscription_id: str, application_id: str | None = None) -> Generator[Listener]:
        """Listen for the queue's results, of one application or all, and the subscription's changes."""
        listener = Listener(application_id)
        indexes = ((self._of_queue, queue_id), (self._of_subscription, subscription_id))
        for listeners, key in indexes:
            listeners.setdefault(key, set()).add(listener)
        try:
            yield listener
        finally:
            for listeners, key in indexes:
                listeners[key].discard(listener)
                if not listeners[key]:
                    del listeners[key]


def _release(waiter: asyncio.Future[None]) -> None:
    if not waiter.done():
        waiter.set_result(None)
