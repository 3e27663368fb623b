"""Finds how many calls of one function to run at once, when the application has not said so (DLV-24). Pure.

The limit grows after a round of calls has succeeded without slowing down, and halves when they slow down or many fail.
"""

from __future__ import annotations

import math
from typing import Final

START: Final = 8
"""Below the 15 connections of SQLAlchemy's default pool."""
SLOWDOWN: Final = 1.3
QUICK_SECONDS: Final = 1.0
FORGET_SECONDS: Final = 60.0
TIMEOUT_KEPT_SECONDS: Final = 600.0


class Ramp:
    """A round ends when `limit` calls that started in it have succeeded, or over a quarter as many have failed."""

    def __init__(self, ceiling: int) -> None:
        self.limit, self._ceiling = START, ceiling
        self._round = self._peak = self._failures = self._too_many = 0
        self._logs: list[float] = []  # of the round's durations, so that a few long calls do not decide
        self._best_seconds = self._timeout_seconds = math.inf
        self._needed_at = self._timed_out_at = -math.inf

    def started(self, running: int, now: float) -> int:
        """A call starts, as one of `running`. Returns its round."""
        if now - self._needed_at > FORGET_SECONDS and self.limit > max(START, 2 * running):
            self._too_many, self._best_seconds = 0, math.inf
            self._next_round(max(START, 2 * running))
        self._peak = max(self._peak, running)
        return self._round

    def succeeded(self, round_: int, seconds: float, running: int, now: float) -> None:
        """A call has returned after `seconds`, as one of `running`."""
        if 2 * running >= self.limit:
            self._needed_at = now
        if round_ == self._round:
            self._logs.append(math.log(max(seconds, 1e-6)))
            if len(self._logs) >= self.limit:
                self._compare(now)

    def failed(self, round_: int, seconds: float, now: float) -> None:
        """A call has raised or timed out."""
        self._failures += round_ == self._round
        if 4 * self._failures > self.limit:
            if seconds > SLOWDOWN * self._best_seconds:  # a client's timeout may have expired in the service's queue
                self._timeout_seconds, self._timed_out_at = seconds, now
            self._halve()

    def starved(self, round_: int) -> None:
        """The function starves the event loop. Above the starting number, fewer calls may be enough."""
        if round_ == self._round and self.limit > START:
            self._halve()
        elif round_ == self._round:
            self._next_round(1)

    def _compare(self, now: float) -> None:
        """Both rounds get a margin of two standard errors, so that calls of varying length do not look slower."""
        mean = sum(self._logs) / len(self._logs)
        margin = 2 * math.hypot(*(one - mean for one in self._logs)) / len(self._logs)
        self._best_seconds = max(QUICK_SECONDS, min(self._best_seconds, math.exp(mean + margin)))
        if math.exp(mean - margin) > SLOWDOWN * self._best_seconds:
            self._best_seconds *= SLOWDOWN  # the service itself may have become slower
            self._halve()
        elif 2 * math.exp(mean) > self._timeout_seconds and now - self._timed_out_at < TIMEOUT_KEPT_SECONDS:
            self._next_round(self.limit)
        else:
            step = self._peak // START if START <= self.limit < 1.5 * self._too_many else self._peak
            self._next_round(min(max(self.limit, self._peak + step), self._ceiling))

    def _halve(self) -> None:
        self._too_many = self.limit
        self._next_round(max(self.limit // 2, min(self.limit, START)))

    def _next_round(self, limit: int) -> None:
        self.limit, self._round, self._logs = limit, self._round + 1, []
        self._peak = self._failures = 0
