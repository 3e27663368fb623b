"""The circuit breaker of one destination (F29). It does no I/O.

Consecutive failures of whole calls open it. After a pause it is half open and allows a probe with one delivery. A
successful probe closes it; the batch size then doubles with each success, and a failure before the full size opens it
again. Results of calls that started before the last change of state are ignored.
"""

from __future__ import annotations

import random
from collections.abc import Callable
from enum import StrEnum
from typing import Final

OPEN_JITTER: Final = 0.5


class BreakerState(StrEnum):
    """Whether calls are made."""

    CLOSED = "closed"
    OPEN = "open"
    HALF_OPEN = "half_open"


class Breaker:
    """Decides how many deliveries the next call may carry.

    Args:
        failures_max: failed calls in a row that open it.
        open_seconds: shortest pause; up to half as much again is added at random, so that several dispatchers
            do not probe at the same time.
        batch_size: full batch.
        clock: monotonic seconds.
        on_answer: called when a probe ends while a lane is waiting for it.
    """

    def __init__(
        self,
        *,
        failures_max: int,
        open_seconds: float,
        batch_size: int,
        clock: Callable[[], float],
        rng: random.Random,
        on_answer: Callable[[], None] = lambda: None,
    ) -> None:
        self._failures_max = failures_max
        self._open_seconds = open_seconds
        self._batch_size = batch_size
        self._clock = clock
        self._rng = rng
        self._on_answer = on_answer
        self._failures = 0
        self._limit = batch_size
        self._open_until: float | None = None
        self._probing = False
        self._awaited = False
        self._epoch: int = 0
        self._held_until = float("-inf")
        self.last_call_failed = False

    @property
    def state(self) -> BreakerState:
        """The current state. It is closed while the batch size grows."""
        if self._open_until is None:
            return BreakerState.CLOSED
        return BreakerState.OPEN if self._clock() < self._open_until else BreakerState.HALF_OPEN

    @property
    def held(self) -> bool:
        """Whether the endpoint has asked for a pause that is not over."""
        return self._clock() < self._held_until

    def hold(self, seconds: float) -> None:
        """Allow no call for `seconds`, in any state; neither a success nor a shorter hold ends it early."""
        self._held_until = max(self._held_until, self._clock() + seconds)

    def allowance(self) -> int:
        """The maximum deliveries of the next call; 0 while it is held or open, or a probe is running."""
        if self.held:
            return 0
        if self._open_until is None:
            return self._limit
        return 1 if self._clock() >= self._open_until and not self._probing else 0

    def wait_seconds(self) -> float:
        """Time until a call is allowed. While a probe runs it is infinite, and `on_answer` ends the wait."""
        if self.held:
            return self._held_until - self._clock()
        if self._open_until is None:
            return 0.0
        self._awaited = self._probing
        return float("inf") if self._probing else max(0.0, self._open_until - self._clock())

    def begin(self) -> int:
        """Record the start of a call; pass the result to `succeeded`, `failed` or `abandoned`."""
        if self._open_until is not None:
            self._probing = True
        return self._epoch

    def succeeded(self, epoch: int) -> None:
        """Record a call that the consumer answered."""
        if epoch != self._epoch:
            return
        self.last_call_failed = False
        self._failures = 0
        if self._open_until is not None:
            self._epoch += 1
            self._open_until = None
            self._limit = 1
        self._limit = min(self._batch_size, self._limit * 2)
        self._answered()

    def failed(self, epoch: int, *, lone_retry: bool = False) -> None:
        """Record a call that failed as a whole.

        While the breaker is closed, a failed retry of a single delivery is not counted: its event is the likely cause.
        """
        if epoch != self._epoch:
            return
        self.last_call_failed = True
        recovering = self._open_until is not None or self._limit < self._batch_size
        if lone_retry and not recovering:
            return
        self._failures += 1
        if recovering or self._failures >= self._failures_max:
            self._epoch += 1
            self._failures = 0
            self._open_until = self._clock() + self._open_seconds * self._rng.uniform(1.0, 1.0 + OPEN_JITTER)
            self._answered()

    def abandoned(self, epoch: int) -> None:
        """Record a call that was never sent, or that the dispatcher cancelled."""
        if epoch == self._epoch:
            self._answered()

    def _answered(self) -> None:
        """End the probe, and wake the lane that waits for it."""
        awaited, self._probing, self._awaited = self._awaited, False, False
        if awaited:
            self._on_answer()
