"""The circuit breaker of one destination, which stops sending batches to a consumer that is down (F29). No I/O.

Several requests in a row that fail as a whole open it. After a pause it is half open, and allows a *probe*: a request
with one delivery. A successful probe closes it. The batch size then doubles with each success, and a failure before it
has reached the full size opens the breaker again.

A few events that always fail can look like an outage. So during the pause, the breaker also allows *early probes*, each
with a delivery that has not failed yet. If one succeeds, the consumer is up and the breaker closes.

The *epoch* counts how often the breaker has opened or closed. A request remembers the epoch in which it began, and its
result is ignored if that has changed since. An early probe carries the epoch's complement, which is negative.

The destination's loop (`loop.py`) asks `allowance` before each claim, and reports how each request ended. With the
default settings, 5 failed requests stop the claims for 10 to 15 s, and after a good probe the batches have 2, 4, 8 and
so on deliveries.

Apart from all this, an endpoint can ask for a pause of its own, with `Retry-After`. `pause`, `is_paused` and
`ignore_pause` concern that one; only `end_pause` concerns the open breaker's.
"""

import math
import random
from collections.abc import Callable, Sequence
from enum import StrEnum
from typing import Final

from seapost.dispatcher.policy import is_consumer_failure
from seapost.model.delivery import Claim
from seapost.model.outcome import Outcome

OPEN_JITTER: Final = 0.5
EARLY_PROBES_PER_PAUSE: Final = 5


def is_early(epoch: int) -> bool:
    """Whether `Breaker.begin` has allowed an early probe. Only its success changes the breaker."""
    return epoch < 0


class BreakerState(StrEnum):
    """Whether requests are made."""

    CLOSED = "closed"
    OPEN = "open"
    HALF_OPEN = "half_open"


class Breaker:
    """Decides how many deliveries the next request may carry.

    Args:
        failures_max: failed requests in a row that open it.
        open_seconds: shortest pause; up to half as much again is added at random, so that several dispatchers
            do not probe at the same time.
        batch_size: full batch.
        clock: monotonic seconds.
        probes_early: says, when it opens, whether it still allows early probes. The default, `bool`, says no.
        on_answer: called when a probe ends while the claiming loop is waiting for it.
    """

    def __init__(
        self,
        *,
        failures_max: int,
        open_seconds: float,
        batch_size: int,
        clock: Callable[[], float],
        rng: random.Random,
        probes_early: Callable[[], bool] = bool,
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
        self._paused_until = self._succeeded_at = -math.inf
        self._probes_early, self._early_at = probes_early, -math.inf
        self.last_request_failed = False

    @property
    def state(self) -> BreakerState:
        """The current state. It is closed while the batch size grows."""
        if self._open_until is None:
            return BreakerState.CLOSED
        return BreakerState.OPEN if self._clock() < self._open_until else BreakerState.HALF_OPEN

    @property
    def is_paused(self) -> bool:
        """Whether the endpoint has asked for a pause that is not over."""
        return self._clock() < self._paused_until

    def pause(self, seconds: float) -> None:
        """Allow no request for `seconds`, in any state; neither a success nor a shorter pause ends it early."""
        self._paused_until = max(self._paused_until, self._clock() + seconds)

    def end_pause(self) -> None:
        """End the open breaker's wait, so that a probe may start. A pause that the endpoint asked for still applies."""
        if self._open_until is not None:
            self._open_until = -math.inf

    def ignore_pause(self) -> None:
        """Disregard the pause that the endpoint has asked for."""
        self._paused_until = -math.inf

    def allowance(self) -> int:
        """The maximum deliveries of the next request; 0 while paused, or open with no probe due."""
        if self.is_paused:
            return 0
        return self._limit if self._open_until is None else int(self._clock() >= min(self._probe_at(), self._early_at))

    def wait_seconds(self) -> float:
        """Time until a request is allowed. While a probe runs it may be infinite, and `on_answer` ends the wait."""
        if self.is_paused:
            return self._paused_until - self._clock()
        self._awaited = self._probing
        return max(0.0, min(self._probe_at(), self._early_at) - self._clock())

    def begin(self) -> int:
        """Record the start of a request; pass the result to `record`, `succeeded`, `failed` or `abandoned`."""
        if self._early_at <= (now := self._clock()) < self._probe_at():
            self._early_at = now + self._open_seconds / EARLY_PROBES_PER_PAUSE
            return ~self._epoch
        self._probing = self._open_until is not None
        return self._epoch

    def record(self, epoch: int, claims: Sequence[Claim], answers: Sequence[Outcome]) -> None:
        """Record a finished request as a success or a failure.

        If it carried only retries, and had one delivery or followed a recent success, its events are the likely cause
        of the failure. It then does not count towards opening the breaker.
        """
        if not all(map(is_consumer_failure, answers)):
            self.succeeded(epoch)
            return
        may_be_its_fault = len(claims) == 1 or self._clock() < self._succeeded_at + self._open_seconds
        self.failed(epoch, lone_retry=may_be_its_fault and all(claim.attempt_number > 1 for claim in claims))

    def succeeded(self, epoch: int) -> None:
        """Record a request in which at least one outcome was no failure of the consumer."""
        if self._epoch not in {epoch, ~epoch}:
            return
        self.last_request_failed = False
        self._failures, self._succeeded_at = 0, self._clock()
        if self._open_until is not None:
            self._epoch += 1
            self._open_until, self._limit = None, 1
            self._early_at -= self._open_seconds  # if failing events open it again, the next healthy one need not wait
        self._limit = min(self._batch_size, self._limit * 2)
        self._answered()

    def failed(self, epoch: int, *, lone_retry: bool = False) -> None:
        """Record a request that failed as a whole. With `lone_retry` its events are the likely cause."""
        if epoch != self._epoch:
            return
        self.last_request_failed = True
        if lone_retry and self._open_until is None:
            self._limit = min(self._batch_size, self._limit * 2)
            return
        self._failures += 1
        if self._open_until is not None or self._limit < self._batch_size or self._failures >= self._failures_max:
            self._epoch += 1
            self._failures = 0
            self._open_until = self._clock() + self._open_seconds * self._rng.uniform(1.0, 1.0 + OPEN_JITTER)
            if not self._probes_early():
                self._early_at = math.inf
            self._answered()

    def abandoned(self, epoch: int) -> None:
        """Record a request that was never sent, or that the dispatcher cancelled."""
        if epoch == self._epoch:
            self._answered()

    def _probe_at(self) -> float:
        return -math.inf if self._open_until is None else math.inf if self._probing else self._open_until

    def _answered(self) -> None:
        """End the probe, and wake the loop that waits for it."""
        awaited, self._probing, self._awaited = self._awaited, False, False
        if awaited:
            self._on_answer()
