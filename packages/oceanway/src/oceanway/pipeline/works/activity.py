"""Lets work loops poll rarely while the process that creates their work items receives nothing."""

import time
from collections.abc import Callable
from threading import Condition
from typing import Final

QUIET_SECONDS: Final = 5.0


class Activity:
    """When this process last received or did work. It is only a hint: a resting loop still polls.

    `note` wakes threads only after a quiet period, so a busy process pays nothing for it.
    """

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._changed = Condition()
        self._noted_at = clock()

    @property
    def is_quiet(self) -> bool:
        """Whether nothing was noted for `QUIET_SECONDS`."""
        return self._clock() - self._noted_at > QUIET_SECONDS

    def note(self) -> None:
        """Record that a work item may exist now, and end every `rest`."""
        with self._changed:
            if self.is_quiet:
                self._changed.notify_all()
            self._noted_at = self._clock()

    def rest(self, seconds: float) -> bool:
        """Wait this long at most for the end of a quiet period, and return whether it has ended."""
        with self._changed:
            return self._changed.wait_for(lambda: not self.is_quiet, seconds)
