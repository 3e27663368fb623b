"""Injects faults from a schedule that is fixed before the run. Each demo supplies the targets and the faults."""

import random
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Generator, Sequence
from dataclasses import dataclass
from typing import Final

from seapost.harness.supervisor import DemoFailed, Supervisor

__all__ = ["KILL", "ChaosLoop", "Deadline", "Fault", "Incident", "Steps", "schedule", "until"]

KILL: Final = "SIGKILL"

Steps = Generator[None]
"""An activity that yields whenever it has to wait."""


@dataclass(frozen=True, slots=True)
class Fault:
    """A planned fault, due `at_seconds` after the start."""

    at_seconds: float
    what: str
    target: str


@dataclass(frozen=True, slots=True)
class Incident(Fault):
    """A fault that was injected, with its actual time and what it interrupted."""

    effect: str


class Deadline:
    """A time limit that starts now."""

    def __init__(self, seconds: float) -> None:
        self._at = time.monotonic() + seconds

    @property
    def is_over(self) -> bool:
        """Whether the limit has passed."""
        return time.monotonic() > self._at


def until(condition: Callable[[], object], seconds_max: float) -> Steps:
    """Wait until the condition holds or the time is up."""
    deadline = Deadline(seconds_max)
    while not condition() and not deadline.is_over:
        yield


def schedule(rng: random.Random, faults: Sequence[tuple[str, str]], start: float, end: float) -> list[Fault]:
    """Give each `(what, target)` a random time within its equal share of the period, keeping their order."""
    slot = (end - start) / max(1, len(faults))
    return [Fault(start + slot * (number + rng.uniform(0.1, 0.9)), *fault) for number, fault in enumerate(faults)]


class ChaosLoop(ABC):
    """Injects the faults of a plan in order. Call `tend` repeatedly until `is_over`."""

    def __init__(self, plan: Sequence[Fault], supervisor: Supervisor) -> None:
        self.incidents: list[Incident] = []
        self._supervisor = supervisor
        self._started = time.monotonic()
        self._running = [self._follow(plan)]

    @property
    def is_over(self) -> bool:
        """Whether every fault has been injected and has ended."""
        return not self._running

    @property
    def latest(self) -> str:
        """The last incident, for a progress display. Its time tells two kills of one process apart."""
        return "".join(f"{one.what} {one.target} at {one.at_seconds:.1f} s" for one in self.incidents[-1:])

    def tend(self) -> None:
        """Advance every activity until it has to wait."""
        for steps in list(self._running):
            if next(steps, StopIteration) is StopIteration:
                self._running.remove(steps)

    @abstractmethod
    def _inject(self, fault: Fault) -> Steps:
        """Inject one fault. Later faults wait for these steps, but not for steps appended to `_running`."""

    def _follow(self, plan: Sequence[Fault]) -> Steps:
        for fault in plan:
            while time.monotonic() < self._started + fault.at_seconds:
                yield
            yield from self._inject(fault)

    def _kill(self, name: str, effect: str = "") -> None:
        """A run with fewer kills than planned must not pass as one that survived them."""
        if not self._supervisor.kill(name):
            self._supervisor.tend()  # restarts a process that has just exited
            if not self._supervisor.kill(name):
                raise DemoFailed(f"{name} was not running, so its planned kill could not be injected")
        self._note(KILL, name, effect)

    def _note(self, what: str, target: str, effect: str) -> None:
        self.incidents.append(Incident(time.monotonic() - self._started, what, target, effect))
