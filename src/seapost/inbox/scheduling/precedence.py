"""Keeps an inbox's last free connection for a quick handler, as long as its events keep coming (DLV-21). Pure.

Otherwise a slow handler would take the connection between any two claims of quick events.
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
"""How soon an event that was given back is offered again."""


class Precedence:
    """Which handlers are about to need a connection. One that has not run yet counts as quick."""

    def __init__(self, paces: Iterable[Pace]) -> None:
        self._expected_until = dict.fromkeys(paces, 0.0)

    def expect(self, paces: Iterable[Pace], until: float) -> None:
        """Events of these handlers wait, or may arrive by then."""
        self._expected_until.update(dict.fromkeys(paces, until))

    def yielding(self, running: Iterable[Pace], now: float) -> set[Pace]:
        """The handlers that must not take the last connection, because only such slow ones have the others."""
        expected = [pace.seconds or 0.0 for pace, until in self._expected_until.items() if now < until]
        if (quickest := min(expected, default=QUICK_SECONDS)) >= QUICK_SECONDS:
            return set()
        least = max(SLOW_SECONDS_MIN, SLOW_FACTOR * quickest)
        slow = {pace for pace in self._expected_until if (pace.seconds or 0.0) >= least}
        return slow if slow.issuperset(running) else set()
