"""The rate limit of one destination in this process: a token bucket with bursts of at most one second.

The destination's loop (`loop.py`) claims no more deliveries than are `available`, and `take`s those that it got. At 10
a second, it may claim 10 at once after a quiet second, and then one every 0.1 s.
"""

from collections.abc import Callable


class TokenBucket:
    """Gains `rate_per_second` tokens a second, by the monotonic `clock`. A delivery takes one."""

    def __init__(self, *, rate_per_second: float, clock: Callable[[], float]) -> None:
        self._rate = rate_per_second
        self._burst = max(1.0, rate_per_second)
        self._clock = clock
        self._tokens = self._burst
        self._counted_at = clock()

    def available(self) -> int:
        """The number of deliveries allowed now."""
        now = self._clock()
        self._tokens = min(self._burst, self._tokens + (now - self._counted_at) * self._rate)
        self._counted_at = now
        return int(self._tokens + 1e-9)

    def take(self, count: int) -> None:
        """Spend at most as many tokens as `available` returned."""
        self._tokens -= count

    def wait_seconds(self) -> float:
        """Time until one more delivery is allowed."""
        return 0.0 if self.available() >= 1 else (1.0 - self._tokens) / self._rate
