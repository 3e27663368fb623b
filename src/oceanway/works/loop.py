"""The loop that asks for work until there is none, rests, and asks again.

States: working (a step did something: the next follows at once, or lingers when the step was not full) → idle (a step
did nothing: the rest doubles up to a limit) → failing (a step raised: logged, and the rest doubles likewise) →
stopped. Resting is waiting for the order to stop, so that the order is carried out at once; a running step finishes
first. What a step holds is leased, so a process that dies instead of stopping loses nothing (AMB-45).
"""

from __future__ import annotations

import random
import time
from collections.abc import Callable, Coroutine, Sequence
from dataclasses import dataclass
from threading import Event, Thread
from typing import Final

from seapost.dispatcher import LoopHeartbeat
from seapost.errors import InvalidSetting, Retry
from seapost.telemetry import Reading, metrics
from seapost.telemetry.logging import get_logger

JITTER: Final = 0.25
STEP_SECONDS_MAX: Final = 120.0
"""A step that takes longer counts as hanging."""

_log = get_logger("oceanway.works.loop")

Step = Callable[[int], int]
"""Does at most so many works; returns how many it did. 0 lets the loop rest."""


@dataclass(frozen=True, slots=True)
class Pace:
    """How a loop works and rests.

    Attributes:
        batch: works of one step.
        linger_seconds: the rest after a step that did less than a batch, so that the next one finds more.
        idle_seconds_min, idle_seconds_max: the first rest when there is nothing to do, and the longest.
        failure_seconds_min, failure_seconds_max: the same after a step that raised.
    """

    batch: int = 50
    linger_seconds: float = 0.0
    idle_seconds_min: float = 0.02
    idle_seconds_max: float = 1.0
    failure_seconds_min: float = 0.1
    failure_seconds_max: float = 5.0

    def __post_init__(self) -> None:
        """Refuse a pace that never works or never rests."""
        if self.batch < 1:
            raise InvalidSetting(f"batch: must be at least 1, not {self.batch}.")
        if self.linger_seconds < 0:
            raise InvalidSetting(f"linger_seconds: must be at least 0, not {self.linger_seconds}.")
        for name, low, high in (
            ("idle", self.idle_seconds_min, self.idle_seconds_max),
            ("failure", self.failure_seconds_min, self.failure_seconds_max),
        ):
            if not 0 < low <= high:
                raise InvalidSetting(f"{name}_seconds: must satisfy 0 < min <= max, not {low} and {high}.")


class WorkLoop:
    """Runs one step again and again in the thread that calls `run`.

    Args:
        name: for logs and threads.
        step: see `Step`; an Exception that it raises never ends the loop.
    """

    def __init__(self, name: str, step: Step, pace: Pace | None = None) -> None:
        self.name = name
        self._step = step
        self._pace = pace or Pace()
        self.done = 0
        self.failures = 0
        self.is_failing = False
        self.heartbeat = LoopHeartbeat(name, time.monotonic)

    def run(self, stop: Event) -> None:
        """Work until `stop` is set."""
        with metrics.PROCESS.reading() as reading:
            self._run(stop, reading)

    def _run(self, stop: Event, reading: Reading) -> None:
        pace = self._pace
        idle, failing = pace.idle_seconds_min, pace.failure_seconds_min
        while not stop.is_set():
            self.heartbeat.expect(STEP_SECONDS_MAX + (1 + JITTER) * max(idle, failing))
            valid_seconds = self.heartbeat.status().limit_seconds
            reading.healthy(f"loop.{self.name}", working=not self.is_failing, valid_seconds=valid_seconds)
            count = self._stepped()
            self.is_failing = count is None
            if count is None:
                _ = stop.wait(_jittered(failing))
                failing = min(pace.failure_seconds_max, failing * 2)
                continue
            failing = pace.failure_seconds_min
            if count:
                self.done += count
                idle = pace.idle_seconds_min
                if count < pace.batch:
                    _ = stop.wait(pace.linger_seconds)
                continue
            _ = stop.wait(_jittered(idle))
            idle = min(pace.idle_seconds_max, idle * 2)

    def _stepped(self) -> int | None:
        """What one step did; None when it raised."""
        try:
            return _count(self._step(self._pace.batch))
        except Retry as error:
            _log.warning("step_postponed", loop=self.name, code=error.code, reason=error.message)
        except Exception as error:  # noqa: BLE001 - a lost database or one bad work must not end the worker
            _log.error("step_failed", loop=self.name, exc_info=error)
        self.failures += 1
        return None


def run_loops(loops: Sequence[WorkLoop], stop: Event) -> None:
    """Run several loops, each in a thread of its own, until `stop` is set and every running step has ended.

    SystemExit and the like from one step stop all loops and are raised here, so no worker runs on with a loop missing.
    """
    raised: list[BaseException] = []

    def run(loop: WorkLoop) -> None:
        try:
            loop.run(stop)
        except BaseException as error:  # noqa: BLE001 - raised below
            raised.append(error)
            stop.set()

    threads = [Thread(target=run, args=(loop,), name=f"oceanway-{loop.name}", daemon=True) for loop in loops]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if raised:
        raise raised[0]


def _count(result: object) -> int:
    """What a step returned; a coroutine or a generator means that its body has not run."""
    if isinstance(result, int):
        return result
    if isinstance(result, Coroutine):
        result.close()
    raise InvalidSetting("step must be a synchronous function that returns the number of work items done.")


def _jittered(seconds: float) -> float:
    """A little less or more, so that workers that failed together do not come back together."""
    return seconds * random.uniform(1 - JITTER, 1 + JITTER)
