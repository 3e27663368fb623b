"""Retry delays: exponential backoff with jitter, and `Retry-After`.

Jitter applies at every step, including the first and the cap, so that clients that were disconnected together do not
reconnect together (F59, SDK-14). An HTTP call has few retries, so it waits at least half of each bound (SDK-04).
"""

import random
import time
from collections.abc import Callable, Mapping
from email.utils import parsedate_to_datetime
from typing import Final

BOUND_SECONDS_FIRST: Final = 0.5
BOUND_SECONDS_MAX: Final = 30.0
STABLE_SECONDS: Final = 60.0


class Backoff:
    """Draws delays between 0 and a bound that doubles after each failure.

    Args:
        first: the initial bound, and `most` the maximum, in seconds.
        draw: returns the share of the bound to wait, from 0 to 1.
    """

    def __init__(
        self,
        *,
        first: float = BOUND_SECONDS_FIRST,
        most: float = BOUND_SECONDS_MAX,
        draw: Callable[[], float] = random.random,
    ) -> None:
        self._first = self._bound = first
        self._most = most
        self._draw = draw

    def after_failure(self) -> float:
        """How long to wait after one more failure."""
        wait = self._draw() * self._bound
        self._bound = min(self._bound * 2, self._most)
        return wait

    def reset(self) -> None:
        """Restore the initial bound, after a period without failures."""
        self._bound = self._first


def request_backoff() -> Backoff:
    """The delays of one HTTP call. Five of them last 7.75 to 15.5 seconds, which outlasts a server's restart."""
    return Backoff(draw=lambda: random.uniform(0.5, 1))


def retry_after(headers: Mapping[str, str]) -> float:
    """Return the `Retry-After` delay in seconds, from a number or a date; 0 if it is missing or invalid."""
    text = headers.get("Retry-After", "").strip()
    if text.isascii() and text.isdecimal():
        return float(text)
    try:
        return max(0.0, parsedate_to_datetime(text).timestamp() - time.time())
    except ValueError, TypeError:
        return 0.0
