"""How anything is compared: the contestants take short turns, and each is divided by a reference of the same round.

A shared machine changes speed over seconds. Both sides of a round meet nearly the same machine, so their ratio varies
much less than either rate.
"""

import statistics
import time
from collections.abc import Callable, Generator, Mapping, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from itertools import count
from typing import Final

AGREEMENT: Final = 0.1
CONVERGED_ROUNDS_MIN: Final = 4

Say = Callable[[str], None]


@dataclass(frozen=True, slots=True)
class Sample:
    """One turn.

    Attributes:
        value: events per second, or the median latency in milliseconds.
        server_us: CPU time of PostgreSQL per event; None where its processes are not visible.
        client_us: the same for the contestant's own processes.
        times_ms: single calls or events, where the workload times them.
        mib: the worker's peak resident memory, where the workload reads it.
    """

    value: float
    server_us: float | None = None
    client_us: float | None = None
    times_ms: tuple[float, ...] = ()
    mib: float | None = None


Turns = Generator[Sample]
"""A contestant. It sets itself up, yields a warm-up that is discarded, then one turn whenever it is asked."""


class NotRun(Exception):
    """This machine lacks something that a contestant needs; the message says what."""


@dataclass(frozen=True, slots=True)
class Budget:
    """How long one contestant runs. The seconds cover its turns and the reference's, with their preparation."""

    rounds_min: int
    seconds_min: float
    rounds_max: int
    seconds_max: float

    def is_spent(self, rounds: int, seconds: float, *, is_converged: bool) -> bool:
        """Whether to stop after so many rounds. Both halves must have the same length."""
        if rounds % 2 or rounds < min(self.rounds_min, self.rounds_max):
            return False
        return (
            rounds >= self.rounds_max or seconds >= self.seconds_max or (is_converged and seconds >= self.seconds_min)
        )


@dataclass(frozen=True, slots=True)
class Ratio:
    """A contestant divided by the reference: over all its rounds, and over their first and their second half."""

    value: float
    halves: tuple[float, float]
    rounds: int

    @property
    def is_converged(self) -> bool:
        """Whether the halves, which share no turn, agree within 10 %."""
        return self.rounds >= CONVERGED_ROUNDS_MIN and max(self.halves) <= min(self.halves) * (1 + AGREEMENT)


@dataclass(slots=True)
class Rounds:
    """One workload. A contestant has either samples, one per round from the first, or a failure.

    Attributes:
        is_pooled: divide total times instead of taking the median ratio, so that a stall in a few turns counts.
    """

    reference: str
    is_pooled: bool = False
    samples: dict[str, list[Sample]] = field(default_factory=dict[str, list[Sample]])
    failures: dict[str, str] = field(default_factory=dict[str, str])

    def median(self, name: str, figure: Callable[[Sample], float | None] = lambda one: one.value) -> float | None:
        """A contestant's median turn."""
        found = [value for one in self.samples.get(name, ()) if (value := figure(one)) is not None]
        return statistics.median(found) if found else None

    def times_ms(self, name: str) -> list[float]:
        """The single times of all its turns."""
        return [value for one in self.samples.get(name, ()) for value in one.times_ms]

    def ratio(self, name: str) -> Ratio | None:
        """None unless both sides were measured."""
        pairs = list(zip(self.samples.get(name, ()), self.samples.get(self.reference, ()), strict=False))
        if name == self.reference or not (half := len(pairs) // 2):
            return None
        return Ratio(self._divide(pairs), (self._divide(pairs[:half]), self._divide(pairs[half:])), len(pairs))

    def _divide(self, pairs: Sequence[tuple[Sample, Sample]]) -> float:
        if self.is_pooled:
            return sum(1 / theirs.value for _, theirs in pairs) / sum(1 / ours.value for ours, _ in pairs)
        return statistics.median(ours.value / theirs.value for ours, theirs in pairs)


def order(names: Sequence[str], number: int) -> list[str]:
    """Who goes when in a round: rotated each round and reversed each cycle, so that no one always follows another."""
    cycle, shift = divmod(number, len(names))
    rotated = [*names[shift:], *names[:shift]]
    return rotated[::-1] if cycle % 2 else rotated


def alternate(rounds: Rounds, contestants: Mapping[str, Turns], budgets: Mapping[str, Budget], say: Say) -> Rounds:
    """Fill `rounds`. Each contestant leaves when its budget says so, and the reference with the last of them."""
    running, seconds = list(contestants), dict.fromkeys(contestants, 0.0)
    with ExitStack() as stack:
        for turns in contestants.values():
            stack.enter_context(closing(turns))
        for number in count():
            for name in order(running, number):
                started = time.monotonic()
                try:
                    sample = next(contestants[name])
                except Exception as error:  # noqa: BLE001 - reported in its row; the others go on
                    reason = f"not run: {error}" if isinstance(error, NotRun) else f"failed: {error!s:.2000}"
                    say(f"{name}: {reason}")
                    rounds.failures[name] = reason.splitlines()[0]
                    rounds.samples.pop(name, None)
                    running.remove(name)
                    continue
                if number:
                    rounds.samples.setdefault(name, []).append(sample)
                    seconds[name] += time.monotonic() - started
            for name in [one for one in running if one != rounds.reference]:
                ratio = rounds.ratio(name)
                spent = seconds[name] + seconds[rounds.reference]
                if budgets[name].is_spent(number, spent, is_converged=ratio is None or ratio.is_converged):
                    say(f"  {name}: {number} rounds in {spent:.1f} s")
                    running.remove(name)
                    contestants[name].close()
            if not set(running) - {rounds.reference}:
                break
    return rounds
