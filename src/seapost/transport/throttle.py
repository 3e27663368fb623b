"""Spaces the requests to an endpoint that reports overload (WHK-05). It does no I/O.

The interval between requests grows with each episode of overload and shrinks with each success, so the rate settles
just below the endpoint's limit. Within an episode, each further refusal doubles the pause before the next request.
"""

import math
from typing import Final

INTERVAL_FIRST_SECONDS: Final = 0.01
INTERVAL_SECONDS_MIN: Final = 0.0005
"""Below this, requests are no longer spaced."""
INTERVAL_SECONDS_MAX: Final = 1.0
GROWTH: Final = 1.5
DECAY: Final = 0.96
"""Ten successes undo one `GROWTH`."""
PAUSE_FIRST_SECONDS: Final = 0.25
PAUSE_SECONDS_MAX: Final = 2.0
"""Short, because the endpoint may refuse only some events. The circuit breaker makes the longer pauses."""


class Throttle:
    """The pace of one endpoint. Times are monotonic seconds.

    Attributes:
        next_at: when the next request may start.
    """

    def __init__(self) -> None:
        self.next_at = -math.inf
        self._interval = 0.0
        self._pause = 0.0
        self._refused_at = -math.inf

    def started(self, now: float) -> None:
        """Record the start of a request."""
        self.next_at = now + self._interval

    def succeeded(self, started_at: float) -> None:
        """Record a success. One that started before the last refusal does not end the episode."""
        if started_at > self._refused_at:
            self._pause = 0.0
            self._interval = self._interval * DECAY if self._interval > INTERVAL_SECONDS_MIN else 0.0

    def refused(self, started_at: float, now: float) -> float:
        """Record a refusal and return the pause to make. Requests that were in flight together count once."""
        if started_at > self._refused_at:
            if not self._pause:
                self._interval = min(max(self._interval * GROWTH, INTERVAL_FIRST_SECONDS), INTERVAL_SECONDS_MAX)
            self._pause = min(max(self._pause * 2, PAUSE_FIRST_SECONDS), PAUSE_SECONDS_MAX)
            self._refused_at = now
        return self._pause
