"""The lease loop of every OceanWay worker.

`LeaseWorker.step` processes one batch: claim, evaluate, write, retry. `WorkLoop` repeats a step until it is stopped,
with exponential backoff while the step finds nothing or raises. A stop interrupts any wait, but a running step finishes
first. A process that is killed loses nothing, because its leases expire (AMB-45).
"""

import os
import random
import socket
import time
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Coroutine, Iterable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from threading import Event, Thread
from typing import Final, NamedTuple, cast

from oceanway.pipeline.reads.errors import OwnerUnreadable
from oceanway.pipeline.works.activity import Activity
from oceanway.pipeline.works.isolation import is_connection_lost, isolated
from seapost.errors import InvalidSetting, Retry
from seapost.internal import LoopHeartbeat, Reading, get_logger, metrics, write_timestamp

LEASE: Final = timedelta(seconds=30)
JITTER: Final = 0.25
REST_FACTOR: Final = 5
STEP_SECONDS_MAX: Final = 120.0
"""A step that takes longer counts as hanging."""

_log = get_logger("oceanway.pipeline.works.loop")

Step = Callable[[int], int]
"""Processes at most the given number of work items, and returns how many it found."""


class Backoff(NamedTuple):
    """The retry delay of a work item: it starts at `base` and doubles up to `longest`."""

    base: timedelta
    longest: timedelta


@dataclass(frozen=True, slots=True)
class Later[WorkT]:
    """A work item that cannot finish now. Nothing is written for it, and it is retried after a backoff."""

    work: WorkT
    reason: str


class LeaseWorker[WorkT, OutcomeT](ABC):
    """Processes leased work items in batches. A batch that fails is split until the failing items are alone.

    Attributes:
        owner: the lease owner that claims record.
        waiting: how often a work item could not finish, by reason.
    """

    def __init__(self) -> None:
        self.owner = f"{socket.gethostname()}:{os.getpid()}"[:64]
        self.waiting: Counter[str] = Counter()

    @abstractmethod
    def claim(self, limit: int) -> Sequence[WorkT]:
        """Lease up to `limit` due work items, and commit the leases."""

    @abstractmethod
    def evaluate(self, works: Sequence[WorkT], now: str) -> Iterable[OutcomeT | Later[WorkT]]:
        """Return one outcome for each work item, in any order. Writes nothing; `now` dates the documents."""

    @abstractmethod
    def write(self, outcomes: Sequence[OutcomeT]) -> None:
        """Store the outcomes. After an error it is called again with a part of them."""

    @abstractmethod
    def write_failed(self, outcome: OutcomeT, error: Exception) -> Later[WorkT] | None:
        """Handle an outcome that could not be written alone.

        Return `Later` to retry the work item, or None if it needs nothing more. An error raised here fails the step
        after the other outcomes are written, and the item is claimed again when its lease expires.
        """

    @abstractmethod
    def retry(self, later: Sequence[Later[WorkT]]) -> None:
        """Schedule the next attempt of these work items."""

    def batches(self, outcomes: Sequence[OutcomeT]) -> Iterable[Sequence[OutcomeT]]:
        """Group the outcomes that `write` can store together; by default all of them."""
        return [outcomes]

    def is_outage(self, error: Exception) -> bool:
        """Whether an error is independent of the work items, so that the step fails without splitting its batch."""
        return is_connection_lost(error)

    def step(self, limit: int) -> int:
        """Process up to `limit` work items, and return how many were claimed."""
        works = self.claim(limit)
        now = write_timestamp(datetime.now(UTC))
        self.settle(isolated(works, lambda part: self.evaluate(part, now), _not_evaluated, is_fatal=self.is_outage))
        return len(works)

    def settle(self, outcomes: Sequence[OutcomeT | Later[WorkT]]) -> None:
        """Write the outcomes, then schedule a retry of each work item that did not finish."""
        later = [cast("Later[WorkT]", one) for one in outcomes if isinstance(one, Later)]
        errors: list[Exception] = []

        def write(part: Sequence[OutcomeT]) -> list[None]:
            self.write(part)
            return []

        def failed(outcome: OutcomeT, error: Exception) -> None:
            try:
                if (retried := self.write_failed(outcome, error)) is not None:
                    later.append(retried)
            except Exception as unhandled:
                if self.is_outage(unhandled):
                    raise
                errors.append(unhandled)

        for batch in self.batches([one for one in outcomes if not isinstance(one, Later)]):
            isolated(batch, write, failed, is_fatal=self.is_outage)
        if later:
            self.waiting.update(one.reason for one in later)
            self.retry(later)
        if errors:
            raise errors[0]


def _not_evaluated[WorkT](work: WorkT, error: Exception) -> Later[WorkT]:
    _log.error("work_item_failed", exc_info=error)
    return Later(work, "owner_unreadable" if isinstance(error, OwnerUnreadable) else "processing_failed")


@dataclass(frozen=True, slots=True)
class Pace:
    """The batch size and the waits of a `WorkLoop`.

    Attributes:
        batch: the most work items in one step.
        linger_seconds: the wait after a partial batch, so that the next one is fuller.
        idle_seconds_min, idle_seconds_max: the first and the longest wait while steps find nothing.
        failure_seconds_min, failure_seconds_max: the first and the longest wait while steps raise.
    """

    batch: int = 50
    linger_seconds: float = 0.0
    idle_seconds_min: float = 0.02
    idle_seconds_max: float = 1.0
    failure_seconds_min: float = 0.1
    failure_seconds_max: float = 5.0

    def __post_init__(self) -> None:
        """Validate the batch size and the waits."""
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
    """Repeats one step in the thread that calls `run`.

    Args:
        name: for logs and threads.
        step: see `Step`; an Exception that it raises never ends the loop.
    """

    def __init__(self, name: str, step: Step, pace: Pace | None = None) -> None:
        self.name = name
        self._activity: Activity | None = None
        self._step = step
        self._pace = pace or Pace()
        self.done = 0
        self.failures = 0
        self.is_failing = False
        self.heartbeat = LoopHeartbeat(name, time.monotonic)

    def follow(self, activity: Activity) -> None:
        """Poll `REST_FACTOR` times less often while `activity` is quiet. A loop with a fixed interval keeps that.

        The process must note the activity whenever it creates work items, and after it sets `stop`.
        """
        if self._pace.idle_seconds_min < self._pace.idle_seconds_max:
            self._activity = activity

    def run(self, stop: Event) -> None:
        """Work until `stop` is set."""
        with metrics.PROCESS.reading() as reading:
            self._run(stop, reading)

    def _run(self, stop: Event, reading: Reading) -> None:
        pace, activity = self._pace, self._activity
        rest = 0.0 if activity is None else REST_FACTOR * pace.idle_seconds_max
        idle, failing = pace.idle_seconds_min, pace.failure_seconds_min
        while not stop.is_set():
            self.heartbeat.expect(STEP_SECONDS_MAX + (1 + JITTER) * max(idle, failing, rest))
            valid_seconds = self.heartbeat.status().limit_seconds
            reading.healthy(f"loop.{self.name}", working=not self.is_failing, valid_seconds=valid_seconds)
            count = self._try_step()
            self.is_failing = count is None
            if count is None:
                stop.wait(_jittered(failing))
                failing = min(pace.failure_seconds_max, failing * 2)
                continue
            failing = pace.failure_seconds_min
            if count:
                self.done += count
                idle = pace.idle_seconds_min
                if activity is not None:
                    activity.note()
                if count < pace.batch:
                    stop.wait(pace.linger_seconds)
                continue
            if activity is not None and activity.is_quiet and not stop.is_set():
                if activity.rest(_jittered(rest)):
                    idle = pace.idle_seconds_min
                continue
            stop.wait(_jittered(idle))
            idle = min(pace.idle_seconds_max, idle * 2)

    def _try_step(self) -> int | None:
        """Run one step; return its count, or None if it raised."""
        try:
            return _count(self._step(self._pace.batch))
        except Retry as error:
            _log.warning("step_postponed", loop=self.name, code=error.code, reason=error.message)
        except Exception as error:  # noqa: BLE001 - a lost database or one bad work item must not end the worker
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
    """Check a step's result. A coroutine or a generator means that its body has not run."""
    if isinstance(result, int):
        return result
    if isinstance(result, Coroutine):
        result.close()
    raise InvalidSetting("step must be a synchronous function that returns the number of work items done.")


def _jittered(seconds: float) -> float:
    """Vary a wait, so that workers that failed together do not retry together."""
    return seconds * random.uniform(1 - JITTER, 1 + JITTER)
