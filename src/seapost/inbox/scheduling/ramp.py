"""Finds how many calls of one function to run at once, when the application has not said so (DLV-24). Pure.

The limit grows after a round of calls has succeeded, and halves when more calls have made them slower or fail more.
"""

import math
from dataclasses import dataclass, field
from enum import Enum, auto
from statistics import correlation
from typing import Final

START: Final = 8
"""Below the 15 connections of SQLAlchemy's default pool."""
STEADY: Final = 1.05  # near a limit that was halved, only a round this close to the best one lets it grow
SLOWDOWN: Final = 1.3  # a round this much slower than the best one shows that the service queues the calls
QUEUE_CORRELATION: Final = 0.9  # of duration and concurrency; it shows a queue before there is a best round
QUICK_SECONDS: Final = 1.0  # the best round counts as at least this long, so quicker calls never lower the limit
FORGET_SECONDS: Final = 60.0  # a limit that has gone unused is no longer evidence about the service


class Obstacle(Enum):
    """What keeps a limit from growing."""

    FEW_RESULTS = auto()
    FAILURES = auto()
    SLOWDOWN = auto()
    STARVATION = auto()
    CEILING = auto()


@dataclass(slots=True)
class _Round:
    """The calls that have started since the last decision."""

    number: int = 0
    peak: int = 0
    calls: int = 0
    failures: int = 0
    seconds: list[float] = field(default_factory=list[float])  # of each call that has succeeded
    crowds: list[int] = field(default_factory=list[int])  # the calls that ran when it started

    def mean_bounds(self) -> tuple[float, float]:
        """Two standard errors around the geometric mean, which a few long calls do not decide."""
        logs = [math.log(max(one, 1e-6)) for one in self.seconds]
        mean = sum(logs) / len(logs)
        margin = 2 * math.hypot(*(one - mean for one in logs)) / len(logs)
        return math.exp(mean - margin), math.exp(mean + margin)


class Ramp:
    """A round ends when `limit` calls that started in it have succeeded, or too many have failed."""

    def __init__(self, ceiling: int) -> None:
        self.limit, self._ceiling, self.obstacle = START, ceiling, Obstacle.FEW_RESULTS
        self._round, self._too_many, self._usual_failures = _Round(), 0, 0.0
        self.failing_rounds = 0  # in a row, which reached the limit and had more failures than successes
        self._best_seconds = math.inf
        self._needed_at = self._new_event_passed_in = -math.inf

    def expire(self, running: int, now: float) -> None:
        """Forget a limit that has not been needed for a minute."""
        if now - self._needed_at > FORGET_SECONDS and self.limit > max(START, 2 * running):
            self._too_many, self._best_seconds, self.obstacle = 0, math.inf, Obstacle.FEW_RESULTS
            self._next_round(max(START, 2 * running))

    def started(self, running: int, now: float) -> int:
        """A call starts, as one of `running`. Returns its round."""
        self.expire(running, now)
        self._round.peak = max(self._round.peak, running)
        self._round.calls += 1
        return self._round.number

    def succeeded(self, round_: int, seconds: float, running: int, now: float, *, is_retry: bool = False) -> None:
        """A call has returned after `seconds`, having started as one of `running`."""
        if 2 * running >= self.limit:
            self._needed_at = now
        if not is_retry:
            self._new_event_passed_in = self._round.number
        if round_ == self._round.number:
            self._round.seconds.append(seconds)
            self._round.crowds.append(running)
            if len(self._round.seconds) >= self.limit:
                self._compare()

    def failed(self, round_: int, *, is_retry: bool = False) -> None:
        """A call has raised or timed out."""
        if not is_retry:
            self._new_event_passed_in = -math.inf
        if round_ != self._round.number:
            return
        if self._new_events_pass():
            self._round.calls -= 1
            return
        self._round.failures += 1
        if self.limit <= START:
            self._excuse_failures()
        elif self._round.failures > self.limit / 4 + self._expected_failures():
            self._halve(Obstacle.FAILURES)

    def starved(self, round_: int) -> None:
        """The function starves the event loop. Above the starting number, fewer calls may be enough."""
        if round_ == self._round.number and self.limit > START:
            self._halve(Obstacle.STARVATION)
        elif round_ == self._round.number:
            self.obstacle = Obstacle.STARVATION
            self._next_round(1)

    def _compare(self) -> None:
        """Set the limit after a round that has its successes."""
        least, most = self._round.mean_bounds()
        self._best_seconds = max(QUICK_SECONDS, min(self._best_seconds, most))
        slowdown = min(least, self._quicker_calls_seconds()) / self._best_seconds
        self._learn_failures()
        self.failing_rounds = self.failing_rounds + 1 if self._most_failed() and self._round.peak >= self.limit else 0
        if self._most_failed():
            self._next_round(self.limit)
        elif self._is_slower(slowdown) or self._has_queued():
            self._excuse_slowness(most)
            self._halve(Obstacle.SLOWDOWN)
        elif self._is_near_overload():
            self._grow(self._round.peak + self._careful_step(slowdown))
        else:
            self.obstacle = Obstacle.FEW_RESULTS
            self._grow(2 * self._round.peak)

    def _new_events_pass(self) -> bool:
        """While first attempts succeed, a retry that fails again is to blame itself."""
        return self._round.number - self._new_event_passed_in <= 1

    def _learn_failures(self) -> None:
        """Near an overload, more failures may come from load, so they do not become usual."""
        share = self._round.failures / self._round.calls
        if share < self._usual_failures or not self._is_near_overload():
            self._usual_failures += (share - self._usual_failures) / 2

    def _expected_failures(self) -> float:
        """The usual share of the round's calls and two standard deviations, but at most half of the calls."""
        mean = self._usual_failures * self._round.calls
        return min(mean + 2 * math.sqrt(mean), self._round.calls / 2)

    def _excuse_failures(self) -> None:
        """Calls fail at the starting number too, as in an outage, so the higher limit was not the cause."""
        if self.obstacle is Obstacle.FAILURES:
            self._too_many = 0
        elif self._most_failed():
            self.obstacle = Obstacle.FAILURES

    def _most_failed(self) -> bool:
        return 2 * self._round.failures > self._round.calls

    def _quicker_calls_seconds(self) -> float:
        """A queue delays quick calls too. Otherwise the best round only had the luck to draw no long ones."""
        return sorted(self._round.seconds)[len(self._round.seconds) // 4]

    def _is_slower(self, slowdown: float) -> bool:
        return slowdown > SLOWDOWN

    def _has_queued(self) -> bool:
        """Whether each further call took longer. That shows a queue even in the first round."""
        seconds, crowds = self._round.seconds, self._round.crowds
        is_spread = len(set(crowds)) >= START and max(seconds) > SLOWDOWN * max(min(seconds), QUICK_SECONDS)
        return is_spread and correlation(crowds, seconds) > QUEUE_CORRELATION

    def _excuse_slowness(self, seconds: float) -> None:
        """At the starting number fewer calls are no remedy, so this is the service's own speed."""
        if self.limit <= START:
            self._best_seconds = seconds

    def _is_near_overload(self) -> bool:
        return START <= self.limit < 2 * self._too_many

    def _careful_step(self, slowdown: float) -> int:
        return self._round.peak // START if slowdown < STEADY else 0

    def _grow(self, limit: int) -> None:
        self._next_round(min(max(self.limit, limit), self._ceiling))
        if self.limit == self._ceiling:
            self.obstacle = Obstacle.CEILING

    def _halve(self, obstacle: Obstacle) -> None:
        self._too_many, self.obstacle = self.limit, obstacle
        self._next_round(max(self.limit // 2, min(self.limit, START)))

    def _next_round(self, limit: int) -> None:
        self.limit, self._round = limit, _Round(self._round.number + 1)
