"""Plans process kills from a seed, and injects them while the demo runs.

The targets and times are fixed in advance. Some kills wait briefly for a process that holds leases on deliveries or
work items, because killing an idle process tests little.
"""

from __future__ import annotations

import random
import time
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Final

from seapost.harness import ChaosLoop, Deadline, Fault, Steps, schedule
from seapost.internal import KILL

if TYPE_CHECKING:
    from seapost.harness import Supervisor

HOLDER: Final = "holder"
"""The target in a plan that stands for the process with the most leases at that time."""
HOLDER_SHARE: Final = 3
"""Every third kill targets a lease holder."""
HOLDER_SECONDS_MAX: Final = 4.0
BEGIN_AT: Final = 0.05
END_AT: Final = 0.9


def make_plan(seed: int, names: Sequence[str], *, kills: int, seconds: float) -> list[Fault]:
    """Spread the kills over the period. No process is killed twice before each has been killed once."""
    rng = random.Random(f"plan/{seed}")
    victims: list[str] = []
    waiting: list[str] = []
    for number in range(kills):
        if number % HOLDER_SHARE == HOLDER_SHARE - 1:
            victims.append(HOLDER)
            continue
        waiting = waiting or rng.sample(list(names), len(names))
        victims.append(waiting.pop())
    return schedule(rng, [(KILL, victim) for victim in victims], seconds * BEGIN_AT, seconds * END_AT)


class Chaos(ChaosLoop):
    """Kills the planned processes.

    Args:
        holders: returns the processes that hold leases with their counts, highest first.
    """

    def __init__(
        self, plan: Sequence[Fault], processes: Supervisor, holders: Callable[[], Sequence[tuple[str, int]]]
    ) -> None:
        super().__init__(plan, processes)
        self._holders = holders

    def _inject(self, fault: Fault) -> Steps:
        if fault.target != HOLDER:
            self._kill(fault.target)
            return
        deadline = Deadline(self._started + fault.at_seconds + HOLDER_SECONDS_MAX - time.monotonic())
        while not (holders := self._holders()) and not deadline.is_over:
            yield
        if holders:
            name, leases = holders[0]
            self._kill(name, f"holding {leases} leases")
        else:
            self._kill(next(iter(self._supervisor.members)), "no leases were held")
