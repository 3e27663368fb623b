"""Notices when handlers that sit idle in their transactions keep other events from getting a connection.

That happens when handlers call a slow service inside their transactions. After about two seconds of it, the inbox logs
a warning once, and its transactions take an advisory lock from which `seapost status` learns of the problem.

The watchdog of `Scheduler` calls `observe` every 50 ms. A transaction is idle if its handler is running, usually takes
at least 10 ms or has taken that long now, and has no statement in progress.
"""

import math
from collections.abc import Sequence
from time import monotonic
from typing import Final

from seapost.inbox.inbox import Inbox
from seapost.inbox.scheduling.running import RunningTransaction
from seapost.model.health import HANDLERS_IDLE
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger

SAMPLES: Final = 40
"""The samples are 50 ms apart. Those with mostly idle handlers must outnumber the others by this many."""
EXHAUSTED_SECONDS: Final = 5.0
"""How long `exhausts_pool` stays true after the last such sample."""
CALL_SECONDS_MIN: Final = 0.01
"""Quicker handlers are limited by the processor, not by the pool."""


class Idleness:
    """Observes the transactions of one inbox."""

    def __init__(self, inbox: Inbox) -> None:
        self._inbox = inbox
        self._samples = 0
        self._exhausted_until = -math.inf

    @property
    def exhausts_pool(self) -> bool:
        """Whether idle handlers have recently held every connection."""
        return monotonic() < self._exhausted_until

    def observe(self, transactions: Sequence[RunningTransaction], *, is_starved: bool) -> None:
        """Take one sample; `is_starved` says that events wait for a connection, or that every slot has a hung call."""
        idle = [one for one in transactions if _is_idle(one)] if is_starved else []
        if 2 * len(idle) <= len(transactions):
            self._samples = max(0, self._samples - 1)
            return
        self._samples = min(SAMPLES, self._samples + 1)
        if self._samples == SAMPLES:
            if self._exhausted_until == -math.inf:
                get_logger("seapost.inbox").warning(
                    LogEvent.HANDLERS_IDLE,
                    consumer=self._inbox.name,
                    event_type=idle[0].events[0].item.subject.event_type,
                    reason=HANDLERS_IDLE,
                )
            self._exhausted_until = monotonic() + EXHAUSTED_SECONDS


def _is_idle(running: RunningTransaction) -> bool:
    link = running.transaction.link
    is_slow = max(running.events[0].pace.seconds or 0.0, running.step_seconds(monotonic())) >= CALL_SECONDS_MIN
    return is_slow and running.transaction.position is not None and link is not None and not link.is_executing
