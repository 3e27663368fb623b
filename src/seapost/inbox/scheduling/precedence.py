"""Reserves an inbox's last free connection for a quick handler, as long as its events keep coming (DLV-21).

The handlers of an inbox share its connections. A quick handler frees its connection between two claims. A slow handler
with a backlog would take it at that moment, and soon have them all. Each quick event would then wait for a slow call.

For example, an inbox has 4 connections, a handler for reports that takes 5 s, and one for counters that takes 10 ms.
Three reports are running. A fourth does not start while counter events are expected: for 0.25 s after their last
transaction, or for 2 s after one was queued or released. A handler yields like this only if it takes at least 0.2 s,
and ten times as long as the quick one, which must take under 1 s.

The cost is that the reports have 3 connections instead of 4, although the fourth may be idle most of the time.

`Scheduler` asks before it uses the last connection. A handler is represented by its `Pace`, which holds the average
duration of its calls (`pacing.py`). An event is *released* when it has found no connection, and goes back to the
dispatcher. This module does no I/O and reads no clock.
"""

from collections.abc import Iterable
from typing import Final

from seapost.inbox.scheduling.pacing import Pace

QUICK_SECONDS: Final = 1.0  # a slower handler gets no connection kept for it
SLOW_SECONDS_MIN: Final = 0.2  # a quicker call frees its connection soon enough without yielding
SLOW_FACTOR: Final = 10  # handlers of similar speed do not yield to each other
NEXT_CLAIM_SECONDS: Final = 0.25
"""How soon after a transaction the next events of a backlog arrive."""
NEXT_PROBE_SECONDS: Final = 2.0
"""How soon the dispatcher offers a released event again."""


class Precedence:
    """Tracks which handlers will soon need a connection. One that has not run yet counts as quick."""

    def __init__(self, paces: Iterable[Pace]) -> None:
        self._expected_until = dict.fromkeys(paces, 0.0)

    def expect(self, paces: Iterable[Pace], until: float) -> None:
        """Record that events of these handlers are waiting, or may arrive before `until`."""
        self._expected_until.update(dict.fromkeys(paces, until))

    def yielding(self, running: Iterable[Pace], now: float) -> set[Pace]:
        """The slow handlers that must leave the last connection free.

        Empty if a quicker one has a connection already.
        """
        expected = [pace.seconds or 0.0 for pace, until in self._expected_until.items() if now < until]
        if (quickest := min(expected, default=QUICK_SECONDS)) >= QUICK_SECONDS:
            return set()
        least = max(SLOW_SECONDS_MIN, SLOW_FACTOR * quickest)
        slow = {pace for pace in self._expected_until if (pace.seconds or 0.0) >= least}
        return slow if slow.issuperset(running) else set()
