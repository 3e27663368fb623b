"""Faults that only take time from a process: pauses and CPU starvation. Delivery must resume unaided."""

from collections.abc import Sequence
from signal import SIGSTOP
from time import monotonic
from typing import ClassVar, Final

from seapost.dispatcher.receipt_check import WAIT_SECONDS_MAX
from tests.fault.matrix.fault import Fault
from tests.fault.matrix.stage import CONSUMER, DISPATCHERS, LEASE_SECONDS, LINE, TIMEOUTS, Stage
from tests.kit.orders import OrderOptions
from tests.kit.processes import Worker

DISPATCHER: Final = DISPATCHERS[0]
LIMITS_SECONDS: Final = (
    WAIT_SECONDS_MAX,
    LEASE_SECONDS,
    TIMEOUTS["idle_in_transaction_seconds"],
    LINE["timeout_seconds"],
)
"""The limits that a pause can end just before or just after."""
AROUND: Final = (0.9, 1.25)
STARVED_SECONDS: Final = (3.5, 5.0)
SLICE_SECONDS: Final = (0.0005, 0.005)
STARVED_WAITS_SECONDS: Final = (0.05, 0.3, 1.2)


class _Unaided(Fault):
    """The crew has one dispatcher, because a second would hide a stall of the first, and no process is replaced."""

    def __init__(self, stage: Stage) -> None:
        super().__init__(stage)
        self._choices = [[DISPATCHER], *([[CONSUMER], [DISPATCHER, CONSUMER]] if stage.over_http else [])]

    def start(self) -> None:
        """With one lane, a single leaked connection or slot stops the destination."""
        lanes = self.rng.randint(1, 2)
        self.stage.plan(f"one dispatcher with lanes={lanes}")
        first = OrderOptions(destination_settings=LINE | {"lanes": lanes}, connections_max=lanes, checks_receipts=True)
        self.stage.start_crew(first=first, dispatchers=1)

    def mend(self) -> None:
        """Require that the processes which started the round have finished its work."""
        dead = [str(worker) for worker in self.stage.staff.values() if not worker.lives]
        assert not dead, "\n".join(dead)

    def _suspend(self, names: Sequence[str], least_seconds: float, most_seconds: float) -> float:
        workers: list[Worker] = [self.stage.staff[name] for name in names]
        try:
            for worker in workers:
                worker.signal(SIGSTOP)
            return self.stage.linger(least_seconds, most_seconds)
        finally:
            for worker in workers:
                worker.wake()


class ProcessPaused(_Unaided):
    """SIGSTOP and SIGCONT in the middle of work, once for about the length of each timeout and of the lease."""

    name: ClassVar[str] = "process-paused"

    def strike(self) -> None:
        """Each pause follows new work."""
        for limit in self.rng.sample(LIMITS_SECONDS, len(LIMITS_SECONDS)):
            names = self.rng.choice(self._choices)
            self.stage.burst(30, 10)
            self.stage.linger(0.0, 0.05)
            seconds = self._suspend(names, limit * AROUND[0], limit * AROUND[1])
            self.stage.plan(f"pause {' and '.join(names)} for {seconds:.3f} s")


class CpuStarved(_Unaided):
    """The processes run for a few milliseconds at a time, as under a CPU quota, for longer than any timeout.

    Suspending them costs other programs on the machine nothing, unlike busy processes.
    """

    name: ClassVar[str] = "cpu-starved"

    def strike(self) -> None:
        """Alternate short slices with long waits."""
        names, wait_seconds = self.rng.choice(self._choices), self.rng.choice(STARVED_WAITS_SECONDS)
        seconds = self.rng.uniform(*STARVED_SECONDS)
        self.stage.plan(f"starve {' and '.join(names)} for {seconds:.3f} s, with waits of up to {wait_seconds} s")
        end = monotonic() + seconds
        while monotonic() < end:
            self._suspend(names, wait_seconds / 2, wait_seconds)
            self.stage.linger(*SLICE_SECONDS)
