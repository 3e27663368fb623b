"""Systems beside each other: append, drain, several processes and latency, interleaved on one server in one run.

Each system has a process and a database of its own. In every repetition each takes its turn, so that whatever else
the machine does meets all of them. The number of jobs follows from a system's own speed, so that each measurement
takes about as long. A drain runs from the first job in its handler until the database has nothing left to do.
"""

from __future__ import annotations

import statistics
from collections.abc import Callable, Generator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from itertools import product
from typing import Final

from benchmarks.entrants import APPEND_MANY, APPEND_ONE, DRAIN, DRAIN_TWO, LATENCY, Entrant
from benchmarks.hosting import Hosted, SystemFailed
from benchmarks.server import fresh_database
from benchmarks.settings import Settings

FILL_BATCH: Final = 1_000
TRIAL: Final = {APPEND_ONE: (200, 1), APPEND_MANY: (2_000, 100)}
ANSWER_SECONDS_MAX: Final = 45.0
DRAIN_LENGTH: Final = 1.5
"""Drains run longer than appends, so that their first and last batch matter less."""
WARM_UP_EVENTS: Final = 10
JOBS_MIN: Final = 200
LATENCY_PER_SECOND: Final = 50.0
WORKER_CPU: Final = "worker CPU"
LESS_IS_BETTER: Final = frozenset({LATENCY, WORKER_CPU})

Say = Callable[[str], None]


@dataclass(slots=True)
class Measured:
    """What is known of one system.

    Attributes:
        absent: why it did not run at all, or what went wrong; None otherwise.
        figures: by workload, one figure per repetition: jobs per second, microseconds of CPU per job, or the
            median latency in milliseconds.
        latencies: milliseconds of each event, of all repetitions.
    """

    entrant: Entrant
    settings: str = ""
    versions: dict[str, str] = field(default_factory=dict[str, str])
    absent: str | None = None
    figures: dict[str, list[float]] = field(default_factory=dict[str, list[float]])
    latencies: list[float] = field(default_factory=list[float])

    def note(self, workload: str, figure: float) -> None:
        """Add the figure of one repetition."""
        self.figures.setdefault(workload, []).append(figure)


def run(settings: Settings, dsn: str, entrants: Sequence[Entrant], say: Say) -> list[Measured]:
    """Measure every entrant that is there."""
    measured = [Measured(entrant, absent=entrant.missing()) for entrant in entrants]
    with ExitStack() as stack:
        turns: list[_Turn] = []
        for one in measured:
            if one.absent is None:
                say(f"starting {one.entrant.name}")
                with _excused(one, say):
                    turns.append(_Turn(one, settings, stack, dsn))
        for repetition, workload in product(range(1, settings.repetitions + 1), (*TRIAL, DRAIN, DRAIN_TWO, LATENCY)):
            for turn in turns if repetition % 2 else reversed(turns):
                if turn.measured.absent is None and workload in turn.measured.entrant.workloads:
                    say(f"{workload}, {turn.measured.entrant.name}, repetition {repetition}")
                    with _excused(turn.measured, say):
                        turn.measure(workload)
    return measured


@contextmanager
def _excused(measured: Measured, say: Say) -> Generator[None]:
    """A system that fails is reported as failed; the others go on."""
    try:
        yield
    except Exception as error:  # noqa: BLE001 - reported in the system's row
        measured.absent = f"failed: {error}"
        say(measured.absent)


class _Turn:
    """One system that runs: its processes, its database, and how much it does in the time that a measurement takes."""

    def __init__(self, measured: Measured, settings: Settings, stack: ExitStack, dsn: str) -> None:
        self.measured = measured
        self._settings = settings
        self._database = stack.enter_context(fresh_database(dsn))
        self._stack = stack
        self._host = stack.enter_context(Hosted(measured.entrant, ANSWER_SECONDS_MAX))
        about = self._host.call("setup", dsn=self._database, install=True)
        measured.versions, measured.settings = about["versions"], about["settings"]
        self._second: Hosted | None = None
        self._jobs: dict[str, int] = {}
        for name, (count, batch) in TRIAL.items():  # the trials warm up and size the measurements
            self._jobs[name] = self._enough(self._append(min(count, settings.jobs_max), batch))
        if DRAIN in measured.entrant.workloads:
            trial = min(measured.entrant.trial, settings.jobs_max)
            rate, _ = self._drain(trial, [self._host])
            self._jobs[DRAIN] = max(trial, self._enough(rate * DRAIN_LENGTH))

    def measure(self, workload: str) -> None:
        """One repetition of one workload."""
        if workload in TRIAL:
            figure = self._append(self._jobs[workload], TRIAL[workload][1])
        elif workload == DRAIN:
            figure, cpu = self._drain(self._jobs[DRAIN], [self._host])
            self.measured.note(WORKER_CPU, cpu)
            self._jobs[DRAIN] = max(self._jobs[DRAIN], self._enough(figure * DRAIN_LENGTH))  # faster when warm
        elif workload == DRAIN_TWO:
            if self._second is None:
                self._second = self._stack.enter_context(Hosted(self.measured.entrant, ANSWER_SECONDS_MAX))
                self._second.call("setup", dsn=self._database, install=False)
            figure, _ = self._drain(self._jobs[DRAIN], [self._host, self._second])
        else:
            events = WARM_UP_EVENTS + max(1, self._settings.latency_events // self._settings.repetitions)
            found: list[float] = self._host.call("latency", count=events, per_second=LATENCY_PER_SECOND)
            del found[:WARM_UP_EVENTS]
            self.measured.latencies += found
            figure = statistics.median(found)
        self.measured.note(workload, figure)

    def _append(self, count: int, batch: int) -> float:
        seconds = self._host.call("append", count=count, batch=batch)
        self._host.call("clear")
        return count / seconds

    def _enough(self, rate: float) -> int:
        jobs = int(rate * self._settings.seconds)
        return min(self._settings.jobs_max, max(JOBS_MIN, jobs - jobs % 100))

    def _drain(self, count: int, hosts: Sequence[Hosted]) -> tuple[float, float]:
        """Deliveries per second, and microseconds of the workers' CPU for each."""
        self._host.call("append", count=count, batch=FILL_BATCH)
        for host in hosts:
            host.ask("drain", count=count, shared=len(hosts) > 1)
        done = [answer for host in hosts if (answer := host.answer("drain"))["handled"]]
        if (handled := sum(one["handled"] for one in done)) < count:
            message = f"handled {handled} of {count} jobs"
            raise SystemFailed(message)
        seconds = min(one["last"] for one in done) - min(one["first"] for one in done)  # first to see an empty queue
        return count / seconds, sum(one["cpu"] for one in done) * 1_000_000 / count
