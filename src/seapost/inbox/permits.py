"""Limits how many effects hold one of an adapter's connections. The others wait, and their timeouts with them."""

from __future__ import annotations

from threading import Condition
from typing import Final
from weakref import WeakSet

from seapost.inbox.caller import LOOK_SECONDS, Caller

OVERDUE_MAX: Final = 16
KEEPING_CONCURRENCY_MAX: Final = 16
"""Up to this concurrency, a plain task keeps its connections until it returns (DJG-04)."""


class Permits:
    """A semaphore of `size` that does not count overdue callers, and never has more than `ceiling` holders."""

    def __init__(self, size: int) -> None:
        self.size, self.ceiling = size, size + OVERDUE_MAX
        self._holders: set[Caller] = set()
        self._changed = Condition()
        _ALL.add(self)

    def acquire(self, caller: Caller) -> bool:
        """Wait for a permit; at the ceiling, take that of a call that has timed out. False if the caller is cut off."""
        while caller.must_finish or not caller.is_cut_off:
            with self._changed:
                has_place = sum(not one.is_overdue for one in self._holders) < self.size
                if caller in self._holders or (has_place and len(self._holders) < self.ceiling):
                    self._holders.add(caller)
                    return True
                if not (has_place and self.timed_out()):
                    with caller.waiting():
                        self._changed.wait(LOOK_SECONDS)
                    continue
            with caller.waiting():
                cut_off_oldest(self)
        return False

    def timed_out(self) -> list[Caller]:
        """The holders whose attempts have failed, and whose functions still run."""
        with self._changed:
            return [one for one in self._holders if one.timed_out_at and not one.must_finish]

    def release(self, caller: Caller) -> None:
        """Return the caller's permit."""
        with self._changed:
            self._holders.discard(caller)
            self._changed.notify()


def cut_off_oldest(among: Permits | None = None) -> bool:
    """Take the connections and permit of the holder that timed out first, by default in any inbox, if one has."""
    found = {caller: permits for permits in ([among] if among else [*_ALL]) for caller in permits.timed_out()}
    if found:
        oldest = min(found, key=lambda one: one.timed_out_at)
        oldest.cut_off()
        found[oldest].release(oldest)
    return bool(found)


_ALL: Final = WeakSet[Permits]()
