"""Finds how many calls of one function to run at once, when the application has not said so (DLV-24). Pure.

The limit grows after a round of calls has succeeded without slowing down, and halves when they slow down or many fail.
"""

from __future__ import annotations

import math
from statistics import correlation
from typing import Final

START: Final = 8
"""Below the 15 connections of SQLAlchemy's default pool."""
STEADY: Final = 1.05
SLOWDOWN: Final = 1.3
QUEUE_CORRELATION: Final = 0.9
QUICK_SECONDS: Final = 1.0
FORGET_SECONDS: Final = 60.0


class Ramp:
    """A round ends when `limit` calls that started in it have succeeded, or over a quarter as many have failed."""

    def __init__(self, ceiling: int) -> None:
        self.limit, self._ceiling = START, ceiling
        self._round = self._peak = self._failures = self._too_many = 0
        self._logs: list[float] = []  # of the round's durations, so that a few long calls do not decide
        self._crowds: list[int] = []  # the calls that ran when each of them started
        self._best_seconds = math.inf
        self._needed_at = -math.inf

    def started(self, running: int, now: float) -> int:
        """A call starts, as one of `running`. Returns its round."""
        if now - self._needed_at > FORGET_SECONDS and self.limit > max(START, 2 * running):
            self._too_many, self._best_seconds = 0, math.inf
            self._next_round(max(START, 2 * running))
        self._peak = max(self._peak, running)
        return self._round

    def succeeded(self, round_: int, seconds: float, running: int, now: float) -> None:
        """A call has returned after `seconds`, having started as one of `running`."""
        if 2 * running >= self.limit:
            self._needed_at = now
        if round_ == self._round:
            self._logs.append(math.log(max(seconds, 1e-6)))
            self._crowds.append(running)
            if len(self._logs) >= self.limit:
                self._compare()

    def failed(self, round_: int) -> None:
        """A call has raised or timed out."""
        self._failures += round_ == self._round
        if 4 * self._failures > self.limit:
            self._halve()

    def starved(self, round_: int) -> None:
        """The function starves the event loop. Above the starting number, fewer calls may be enough."""
        if round_ == self._round and self.limit > START:
            self._halve()
        elif round_ == self._round:
            self._next_round(1)

    def _compare(self) -> None:
        """Both rounds get a margin of two standard errors, so that calls of varying length do not look slower."""
        mean = sum(self._logs) / len(self._logs)
        margin = 2 * math.hypot(*(one - mean for one in self._logs)) / len(self._logs)
        self._best_seconds = max(QUICK_SECONDS, min(self._best_seconds, math.exp(mean + margin)))
        slowdown = math.exp(mean - margin) / self._best_seconds
        if slowdown > SLOWDOWN or self._has_queued():
            if self.limit <= START:  # fewer calls are no remedy, so this is the service's own speed
                self._best_seconds = math.exp(mean + margin)
            self._halve()
        elif not START <= self.limit < 2 * self._too_many:
            self._next_round(min(max(self.limit, 2 * self._peak), self._ceiling))
        else:  # near a limit that was too high
            step = self._peak // START if slowdown < STEADY else 0
            self._next_round(min(max(self.limit, self._peak + step), self._ceiling))

    def _has_queued(self) -> bool:
        """Whether each further call took longer. That shows a queue even in the first round."""
        seconds = [math.exp(one) for one in self._logs]
        is_spread = len(set(self._crowds)) >= START and max(seconds) > SLOWDOWN * max(min(seconds), QUICK_SECONDS)
        return is_spread and correlation(self._crowds, seconds) > QUEUE_CORRELATION

    def _halve(self) -> None:
        self._too_many = self.limit
        self._next_round(max(self.limit // 2, min(self.limit, START)))

    def _next_round(self, limit: int) -> None:
        self.limit, self._round, self._logs, self._crowds = limit, self._round + 1, [], []
        self._peak = self._failures = 0
