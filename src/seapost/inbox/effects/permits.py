"""Limits how many effects hold one of an adapter's connections. The others wait, and their timeouts with them."""

from threading import Condition
from typing import Final

from seapost.inbox.effects.caller import LOOK_SECONDS, Caller

OVERDUE_MAX: Final = 16
KEEPING_CONCURRENCY_MAX: Final = 16
"""Up to this concurrency, a plain task keeps its connections until it returns (DJG-04)."""


class Permits:
    """A semaphore of `size` that does not count overdue callers, and never has more than `ceiling` holders."""

    def __init__(self, size: int) -> None:
        self.size, self.ceiling = size, size + OVERDUE_MAX
        self._holders: set[Caller] = set()
        self._changed = Condition()

    def acquire(self, caller: Caller) -> None:
        """Wait for a permit."""
        with self._changed:
            while caller not in self._holders:
                if sum(not one.is_overdue for one in self._holders) < self.size and len(self._holders) < self.ceiling:
                    self._holders.add(caller)
                else:
                    with caller.waiting():
                        self._changed.wait(LOOK_SECONDS)

    def release(self, caller: Caller) -> None:
        """Return the caller's permit."""
        with self._changed:
            self._holders.discard(caller)
            self._changed.notify()
