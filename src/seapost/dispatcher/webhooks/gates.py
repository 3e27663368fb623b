"""Limits the running work of each of many endpoints, so that some that hang leave capacity for the rest (WHK-05).

A gate's window starts small, grows by one with each success that found it full, and falls to one after a failure. Work
beyond the window waits in memory only as far as the gate's recent pace can start it within a few seconds. The rest is
turned away, and goes back to the database.
"""

from __future__ import annotations

import asyncio
import math
import random
import time
from collections import deque
from collections.abc import AsyncGenerator, Callable, Hashable
from contextlib import asynccontextmanager, nullcontext
from dataclasses import dataclass
from typing import Final, Generic, TypeVar

from seapost.dispatcher.breaker import Breaker
from seapost.dispatcher.settings import DestinationSettings

REVIEW_SECONDS: Final = 1.0
QUEUE_REVIEWS: Final = 4
"""A gate keeps the work that it would start within this many reviews."""
RETURNS_PER_SECOND_MIN: Final = 25.0
BACKGROUND_MAX: Final = 2

T = TypeVar("T")


@dataclass(slots=True)
class Turn:
    """The permission for one piece of work.

    Attributes:
        succeeded: set by the holder; None says nothing about the endpoint.
        is_retry: the event has failed before, so it is the likely cause of another failure.
    """

    epoch: int
    succeeded: bool | None = None
    is_retry: bool = False


class Capacity:
    """What all gates of one kind share. Once half of `running_max` is in use, a gate starts one piece at a time."""

    def __init__(self, settings: DestinationSettings, *, running_max: int, window_first: int, window_max: int) -> None:
        self.settings, self.rng = settings, random.Random()
        self.window_first, self.window_max = min(window_first, window_max), window_max
        self.slots = asyncio.Semaphore(running_max)
        self.background = asyncio.Semaphore(BACKGROUND_MAX)
        self.spare = running_max // 2


class Gate:
    """The window, queue and circuit breaker of one endpoint.

    Attributes:
        is_background: its work is probably in vain, and shares two slots with that of all such gates.
    """

    def __init__(self, capacity: Capacity) -> None:
        self.is_background = False
        settings = capacity.settings
        self.breaker = Breaker(
            failures_max=settings.breaker_failures,
            open_seconds=settings.breaker_open_seconds,
            batch_size=capacity.window_max,
            clock=time.monotonic,
            rng=capacity.rng,
        )
        self._capacity = capacity
        self._window = capacity.window_first
        self._running = self._without_slot = self._finished = 0
        self._waiters: deque[asyncio.Future[Turn | None]] = deque()
        self._waiters_max = math.inf
        self._review: asyncio.TimerHandle | None = None
        self._pace = 0.0
        self._return_at = -math.inf

    @property
    def is_idle(self) -> bool:
        """Whether no work runs or waits."""
        return not (self._running or self._waiters)

    @property
    def is_stuck(self) -> bool:
        """Whether new work would be turned away, or join a long queue that does not move."""
        is_long = len(self._waiters) >= min(self._capacity.window_max, self._waiters_max)
        return not self.breaker.allowance() or (self._running >= self._limit() and is_long and not self._finished)

    @asynccontextmanager
    async def turn(self, on_admitted: Callable[[], object] = lambda: None) -> AsyncGenerator[Turn | None]:
        """Wait for a turn, or yield None to turn the work away. `on_admitted` precedes a wait for shared capacity."""
        if (turn := await self._enter()) is None:
            yield None
            return
        try:
            async with self._capacity.background if self.is_background else nullcontext():
                on_admitted()
                self._without_slot += 1
                try:
                    await self._capacity.slots.acquire()
                finally:
                    self._without_slot -= 1
                try:
                    yield turn
                finally:
                    self._capacity.slots.release()
        finally:
            self._leave(turn)

    def return_seconds(self) -> float:
        """When work that was turned away should come back: after any pause, and no faster than the gate works."""
        now, pause = time.monotonic(), self.breaker.wait_seconds()
        pause = max(pause if math.isfinite(pause) else 0.0, REVIEW_SECONDS)
        spaced = max(self._return_at, now + pause) + 1 / max(self._pace, RETURNS_PER_SECOND_MIN)
        self._return_at = min(spaced, now + max(pause, self._capacity.settings.backoff_max_seconds))
        return self._return_at - now

    def turn_away(self, kept: float = 0) -> None:
        """Release all waiting work but the first `kept`."""
        while len(self._waiters) > kept:
            if not (waiter := self._waiters.pop()).done():
                waiter.set_result(None)

    async def _enter(self) -> Turn | None:
        waiter: asyncio.Future[Turn | None] = asyncio.get_running_loop().create_future()
        self._waiters.append(waiter)
        self._admit()
        self.turn_away(self._waiters_max)
        try:
            return await waiter
        except asyncio.CancelledError:
            if not waiter.cancelled() and (turn := waiter.result()) is not None:
                self._leave(turn)
            raise

    def _admit(self) -> None:
        while self._waiters and self._running < self._limit():
            if not (waiter := self._waiters.popleft()).done():
                self._running += 1
                self._capacity.spare -= 1
                waiter.set_result(Turn(self.breaker.begin()))
        if not self.breaker.allowance():
            self.turn_away()
        if self._waiters and self._review is None:
            self._finished = 0
            self._review = asyncio.get_running_loop().call_later(REVIEW_SECONDS, self._trim)

    def _limit(self) -> int:
        return min(self._window if self._capacity.spare > 0 else 1, self.breaker.allowance())

    def _leave(self, turn: Turn) -> None:
        if turn.succeeded is None:
            self.breaker.abandoned(turn.epoch)
        elif turn.succeeded:
            self.breaker.succeeded(turn.epoch)
            self._window = min(self._window + (self._running >= self._window), self._capacity.window_max)
            self._finished += 1
            self._waiters_max += QUEUE_REVIEWS
        else:
            self.breaker.failed(turn.epoch, lone_retry=turn.is_retry)
            self._window = 1
        self._running -= 1
        self._capacity.spare += 1
        self._admit()
        if turn.succeeded and self.is_idle:
            self._waiters_max, self._return_at = math.inf, -math.inf

    def _trim(self) -> None:
        self._review = None
        if self._waiters and not self._without_slot:  # a wait for shared capacity is not this endpoint's fault
            self._pace, self._waiters_max = self._finished / REVIEW_SECONDS, self._finished * QUEUE_REVIEWS
            self.turn_away(self._waiters_max)
        self._admit()


class Gates(Generic[T]):
    """Gates by key, each with a value of its user. Beyond `count_max`, the idle ones used longest ago are forgotten."""

    def __init__(self, capacity: Capacity, count_max: int) -> None:
        self._capacity, self._count_max = capacity, count_max
        self._gates: dict[Hashable, tuple[Gate, T]] = {}

    def get(self, key: Hashable, new: Callable[[], T]) -> tuple[Gate, T]:
        """The gate of a key. Enter it before any other await."""
        found = self._gates.pop(key, None) or (Gate(self._capacity), new())
        for _ in range(min(len(self._gates) + 1 - self._count_max, 2)):
            oldest = next(iter(self._gates))
            if not (entry := self._gates.pop(oldest))[0].is_idle:
                self._gates[oldest] = entry
        self._gates[key] = found
        return found
