"""Finds how many calls of an effect or `prepare` function to run at once, if the application has set no limit.

Such a function usually waits for another service. Too few calls at once leave a backlog waiting, and too many overload
the service. So the limit is found by trial, in rounds (DLV-24). It starts at 8. When as many calls as the limit have
succeeded, it doubles. It halves, but not below 8, if the calls have become slower or fail more often. After that it
grows by an eighth at most, and only while the calls are about as fast as in the best round. It doubles again once it
has reached twice the limit that overloaded the service.

For example, a service answers in 2 s and can work on 40 calls at once. Under a backlog, the limit goes 8, 16, 32, 64.
At 64 a call takes 3.2 s, which is more than 1.3 times the best round's 2 s, so the limit returns to 32. It then goes
36, 40, 45, and stays there, because 2.25 s is more than 1.05 times the best.

The cost is that each backlog starts slowly, since a limit that has not been needed for a minute is forgotten. The
service is also overloaded for a round before the limit is found. And calls that succeed within 1.3 s never count as
slow, so a quick service may get as many calls as the ceiling allows. An application that knows the service's capacity
should set `concurrency`.

`prepare` is an optional function that does a handler's slow work before the transaction. The *ceiling* is the most that
the limit may reach. This module does no I/O and reads no clock. `FunctionQueue`, which counts a function's running
calls, tells it about each one.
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
    """The calls that have started since the limit was last decided."""

    number: int = 0
    peak: int = 0
    calls: int = 0
    failures: int = 0
    seconds: list[float] = field(default_factory=list[float])  # of each call that has succeeded
    concurrencies: list[int] = field(default_factory=list[int])  # how many calls ran when each of those started

    def mean_bounds(self) -> tuple[float, float]:
        """Two standard errors around the geometric mean, which a few long calls do not decide."""
        logs = [math.log(max(one, 1e-6)) for one in self.seconds]
        mean = sum(logs) / len(logs)
        margin = 2 * math.hypot(*(one - mean for one in logs)) / len(logs)
        return math.exp(mean - margin), math.exp(mean + margin)


class Ramp:
    """The concurrency limit of one function.

    A round ends when `limit` calls that started in it have succeeded, or too many have failed. A call from an earlier
    round ran under another limit, so its duration and failure do not count in this one.

    Attributes:
        obstacle: why the limit is not higher, for the warning that `FunctionQueue` logs.
        failing_rounds: how many consecutive rounds reached the limit and had more failures than successes.
    """

    def __init__(self, ceiling: int) -> None:
        self.limit, self._ceiling, self.obstacle = START, ceiling, Obstacle.FEW_RESULTS
        # `_too_many` is the limit that last had to be halved, or 0.
        self._round, self._too_many, self._usual_failures = _Round(), 0, 0.0
        self.failing_rounds = 0
        self._best_seconds = math.inf
        self._needed_at = self._new_event_passed_in = -math.inf

    def expire(self, running: int, now: float) -> None:
        """Forget a limit that has not been needed for a minute."""
        if now - self._needed_at > FORGET_SECONDS and self.limit > max(START, 2 * running):
            self._too_many, self._best_seconds, self.obstacle = 0, math.inf, Obstacle.FEW_RESULTS
            self._next_round(max(START, 2 * running))

    def started(self, running: int, now: float) -> int:
        """Record that a call starts, which makes `running` calls in all. Returns the number of its round."""
        self.expire(running, now)
        self._round.peak = max(self._round.peak, running)
        self._round.calls += 1
        return self._round.number

    def succeeded(self, round_: int, seconds: float, running: int, now: float, *, is_retry: bool = False) -> None:
        """Record that a call has returned after `seconds`. `running` calls ran when it started."""
        if 2 * running >= self.limit:
            self._needed_at = now
        if not is_retry:
            self._new_event_passed_in = self._round.number
        if round_ == self._round.number:
            self._round.seconds.append(seconds)
            self._round.concurrencies.append(running)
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
        """The function blocks or computes so much that the event loop cannot do its other work (`starvation.py`).

        Halve a limit above `START`, and lower any other to one.
        """
        if round_ == self._round.number and self.limit > START:
            self._halve(Obstacle.STARVATION)
        elif round_ == self._round.number:
            self.obstacle = Obstacle.STARVATION
            self._next_round(1)

    def _compare(self) -> None:
        """Set the next limit, by comparing a complete round with the best one so far."""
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
        """Whether first attempts succeed. If so, a retry that fails has a bad event, and shows no overload."""
        return self._round.number - self._new_event_passed_in <= 1

    def _learn_failures(self) -> None:
        """Update the share of calls that usually fail. Near an overload it may only fall, as load could raise it."""
        share = self._round.failures / self._round.calls
        if share < self._usual_failures or not self._is_near_overload():
            self._usual_failures += (share - self._usual_failures) / 2

    def _expected_failures(self) -> float:
        """How many of the round's calls may fail by chance: the usual share and two standard deviations, up to half."""
        mean = self._usual_failures * self._round.calls
        return min(mean + 2 * math.sqrt(mean), self._round.calls / 2)

    def _excuse_failures(self) -> None:
        """If calls fail even at `START`, as in an outage, forget that a higher limit was blamed for failures."""
        if self.obstacle is Obstacle.FAILURES:
            self._too_many = 0
        elif self._most_failed():
            self.obstacle = Obstacle.FAILURES

    def _most_failed(self) -> bool:
        return 2 * self._round.failures > self._round.calls

    def _quicker_calls_seconds(self) -> float:
        """The first quartile of the durations. An overload delays all calls, whereas a few long ones leave this low."""
        return sorted(self._round.seconds)[len(self._round.seconds) // 4]

    def _is_slower(self, slowdown: float) -> bool:
        return slowdown > SLOWDOWN

    def _has_queued(self) -> bool:
        """Whether calls took longer the more were running. That shows an overload even in the first round."""
        seconds, concurrencies = self._round.seconds, self._round.concurrencies
        is_spread = len(set(concurrencies)) >= START and max(seconds) > SLOWDOWN * max(min(seconds), QUICK_SECONDS)
        return is_spread and correlation(concurrencies, seconds) > QUEUE_CORRELATION

    def _excuse_slowness(self, seconds: float) -> None:
        """The limit cannot be halved below `START`, so take a slow round there as the service's normal speed."""
        if self.limit <= START:
            self._best_seconds = seconds

    def _is_near_overload(self) -> bool:
        """Whether the limit is below twice the one that last had to be halved."""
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
