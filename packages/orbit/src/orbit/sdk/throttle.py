"""Slows a consumer whose handler keeps failing, so that an outage does not exhaust the deliveries (SDK-20).

The consumer then pulls one event, a *probe*, at growing intervals, until a handler succeeds. The server sends the
oldest event first, so bad events would take every probe and hold up good ones. If more events wait than before, a
*sweep* therefore follows the probe, and tries each once. That costs each an attempt, so an outage has only a few.
"""

import logging
from time import monotonic
from typing import Final

from orbit.sdk.waiting import Backoff

FAILURES_MIN: Final = 3
SWEEPS_MAX: Final = 5
INTERVAL_SECONDS_FIRST: Final = 1.0
INTERVAL_SECONDS_MAX: Final = 300.0

_log: Final = logging.getLogger("orbit.sdk.consumer")


class Throttle:
    """Decides how many events a pull may ask for, from the failures since the last success."""

    def __init__(self) -> None:
        self._failures = 0
        self._intervals = Backoff(first=INTERVAL_SECONDS_FIRST, most=INTERVAL_SECONDS_MAX, draw=lambda: 1.0)
        self._interval = 0.0
        self._probe_at = 0.0
        self._tried: set[str] = set()  # by the present probe and its sweep
        self._is_sweeping = False
        self._sweeps = 0
        self._swept_count = 0

    @property
    def is_on(self) -> bool:
        """Whether several calls have failed in a row. They may be of one event, as when no other waits."""
        return self._failures >= FAILURES_MIN

    @property
    def is_sweeping(self) -> bool:
        """A sweep's pull must not wait, or it would get the events that have just failed."""
        return self._is_sweeping

    def allowed(self, free: int) -> int:
        """How many of the free slots to fill now."""
        return free if not self.is_on or self._is_sweeping else int(monotonic() >= self._probe_at)

    def delivered(self, event_id: str) -> None:
        """The first delivery after an interval is the probe. An event that comes twice ends the sweep."""
        if event_id in self._tried:
            self._end_round()
        elif self._is_sweeping:
            self._tried.add(event_id)
        elif self.is_on and monotonic() >= self._probe_at:
            self._tried.add(event_id)
            self._lengthen()

    def pulled(self, delivered: int, pending_count: int) -> None:
        """A pull has ended. After a probe a sweep may begin, and an empty pull ends it."""
        if self._tried and not self._is_sweeping and pending_count > self._swept_count and self._sweeps < SWEEPS_MAX:
            self._is_sweeping = True
            self._sweeps += 1
        if self._is_sweeping and delivered:
            self._swept_count = pending_count
        else:
            self._end_round()

    def failed(self) -> None:
        """An interval counts from the last failure."""
        self._failures += 1
        if self._failures == FAILURES_MIN:
            _log.warning("the handler failed several times in a row; pulling slowly until it succeeds")
            self._lengthen()
        self._probe_at = monotonic() + self._interval

    def after_success(self) -> Throttle:
        """The throttle to go on with: any success starts afresh."""
        if self.is_on:
            _log.warning("a handler has succeeded; pulling at full speed again")
        return Throttle() if self._failures else self

    def _end_round(self) -> None:
        self._tried.clear()
        self._is_sweeping = False

    def _lengthen(self) -> None:
        self._interval = self._intervals.after_failure()
        self._probe_at = monotonic() + self._interval
