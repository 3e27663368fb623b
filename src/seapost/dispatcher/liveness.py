"""Heartbeats of a process's loops, for the liveness probe.

Each loop states when its next heartbeat is due, on the monotonic clock. A loop that hangs or has died becomes overdue.

For example, a loop calls `expect(60)` before a statement that may take a minute. If it has not called again after 75 s,
`/livez` fails, so that the process is restarted. `Dispatcher.progress` collects the statuses.
"""

import math
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

SLACK_SECONDS: Final = 15.0


@dataclass(frozen=True, slots=True)
class LoopStatus:
    """The age of a loop's last heartbeat, and the limit for that age."""

    name: str
    age_seconds: float
    limit_seconds: float

    @property
    def overdue(self) -> bool:
        """Whether the loop hangs."""
        return self.age_seconds > self.limit_seconds


class LoopHeartbeat:
    """The heartbeat of one loop."""

    def __init__(self, name: str, clock: Callable[[], float]) -> None:
        self._name = name
        self._clock = clock
        self._at = clock()
        self._limit = SLACK_SECONDS

    def expect(self, seconds: float) -> None:
        """Record a heartbeat. The next is due within `seconds`, plus a margin for a busy machine."""
        self._at = self._clock()
        self._limit = seconds + SLACK_SECONDS

    def rest(self) -> None:
        """Expect no heartbeat, because the loop waits for another one or has ended normally."""
        self._at = self._clock()
        self._limit = math.inf

    def status(self) -> LoopStatus:
        """The current state, for the probe."""
        return LoopStatus(self._name, self._clock() - self._at, self._limit)
