"""Sizes the claims of one destination by bytes, and by what the consumer finishes within the timeout. Pure.

A long call alone is no reason to shrink: with concurrent handlers, or one that hangs, a smaller call takes as long.
The size shrinks when a call leaves work unfinished, and grows again as far as the observed rate allows.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Final

from seapost.dispatcher.settings import DestinationSettings
from seapost.model.causes import failure_of
from seapost.model.failure import Blame
from seapost.model.outcome import ErrorCode, Outcome, Retryable

PROCESS_BYTES_MAX: Final = 16 * 2**20
CLAIM_BYTES_MAX: Final = 4 * 2**20

TARGET_SHARE: Final = 0.75
"""The share of the timeout that a call should take at most."""

SLOW_SHARE: Final = 0.25
"""The share of the timeout from which a call counts as slow."""

SHRINK_FACTOR_MAX: Final = 4
LATE_MAX: Final = 16
"""More timeouts in one slow call mean overload, not single events that hang."""


def claim_bytes_max(lanes: int) -> int:
    """Envelope bytes per claim in a process with this many lanes; fixed shares, so no destination waits for another."""
    return min(CLAIM_BYTES_MAX, PROCESS_BYTES_MAX // lanes)


class ClaimSize:
    """The number of deliveries to claim next, from `batch_size` downwards."""

    def __init__(self, settings: DestinationSettings) -> None:
        self._settings = settings
        self.limit = settings.batch_size

    def observe(self, outcomes: Sequence[Outcome], seconds: float, *, suspects: bool = False) -> None:
        """Adjust the limit to a call that took `seconds`. `suspects` can only raise it: a failure may be theirs."""
        timeout_seconds = self._settings.timeout_seconds
        retries = [outcome for outcome in outcomes if isinstance(outcome, Retryable)]
        deferred = sum(one.code is ErrorCode.DEFERRED for one in retries)
        late = [one for one in retries if one.code is ErrorCode.TIMEOUT and one.reached]
        handled = [one for one in retries if failure_of(one).blame is Blame.EVENT and one.code is not ErrorCode.TIMEOUT]
        finished = len(outcomes) - len(retries) + len(handled)
        overloaded = len(late) > LATE_MAX and seconds >= SLOW_SHARE * timeout_seconds
        if deferred or overloaded or not all(one.answered for one in late):
            fitting = self.limit if suspects else int(TARGET_SHARE * finished)
            self.limit = max(1, self.limit // SHRINK_FACTOR_MAX, min(self.limit, fitting))
        else:
            fitting = math.ceil(TARGET_SHARE * finished * timeout_seconds / max(seconds, 0.001))
            self.limit = max(self.limit, min(fitting, 2 * self.limit, self._settings.batch_size))
