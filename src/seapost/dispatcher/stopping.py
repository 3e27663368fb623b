"""The stages of a dispatcher's graceful stop.

`Dispatcher.stop` advances them, and every loop reads them through its `Context`. With the default settings, a stop lets
running requests finish for 28 s, which is the *drain period*. It then cancels the rest, and has 5 s to return their
deliveries to the queue. A second `stop` ends the drain period at once.
"""

import asyncio
import math
from collections.abc import Callable
from contextlib import suppress


class Stopping:
    """The stage of a graceful stop (F16).

    Once it is `requested`, nothing is claimed and running requests may finish. Once it is `hurried`, they are
    cancelled, and releasing their leases may take `give_back_seconds`.
    """

    def __init__(self, *, give_back_seconds: float, clock: Callable[[], float]) -> None:
        self._give_back_seconds = give_back_seconds
        self._clock = clock
        self.requested = asyncio.Event()
        self.hurried = asyncio.Event()
        self.deadline = math.inf
        self.abandoned = 0
        """Deliveries whose request was cancelled, or whose outcome could not be stored, since the stop began."""
        self.is_busy: Callable[[], bool] = lambda: False
        """Whether a function is running in this process, which the stop waits for."""

    @property
    def holds_leases(self) -> bool:
        """Whether to keep the lease of a function that still runs after its request has ended.

        While it is leased, the delivery counts towards its tenant's concurrency limit. A stop keeps such leases only
        while it waits for a function in this process. It does not wait for a remote one.
        """
        return not self.requested.is_set() or (self.is_busy() and not self.hurried.is_set())

    def hurry(self) -> None:
        """End the drain period."""
        self.deadline = self._clock() + self._give_back_seconds
        self.hurried.set()


async def wait_for(event: asyncio.Event, seconds: float) -> None:
    """Wait for the event, or at most so long."""
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await event.wait()
