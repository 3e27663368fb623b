"""Logs an error while a subscription needs a person (STR-04). It needs no broker, so it also works without one."""

import asyncio
import math
import time
from typing import Final

from seapost.model.streams import State, SubscriptionStatus
from seapost.store import streams as store
from seapost.streams.session import Runner
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger

LOOK_SECONDS: Final = 10.0
GRACE_SECONDS: Final = 300.0
REMIND_SECONDS: Final = 3_600.0

_MAY_END: Final = frozenset[State]({"stopped", "paused", "blocked", "silent", "restored", "upstream", "disagreement"})
"""A deployment or a burst also causes these, so they are logged only after `GRACE_SECONDS` without `ok`."""

_LOG: Final = get_logger("seapost.streams")


class SubscriptionWatch:
    """What one process has logged about a subscription."""

    def __init__(self, stream: str) -> None:
        self._stream = stream
        self._troubled_since = math.inf
        self._logged_at: dict[State, float] = {}

    async def run(self, runner: Runner) -> None:
        """Read the state until cancelled. A series of failed reads is logged once."""
        was_read = True
        while True:
            await asyncio.sleep(LOOK_SECONDS)
            try:
                async with runner.session() as connection:
                    found = await store.subscriptions(connection)
            except Exception as error:  # noqa: BLE001 - intake goes on, and the next read may succeed
                if was_read:
                    _LOG.warning(LogEvent.STATE_UNREADABLE, stream=self._stream, exc_info=error)
                was_read = False
                continue
            was_read = True
            for status in found:
                if status.stream == self._stream:
                    self.observe(status, time.monotonic())

    def observe(self, status: SubscriptionStatus, now: float) -> None:
        """Log a state when it begins to need a person, and then every hour."""
        if (state := status.state) == "ok":
            self._troubled_since, self._logged_at = math.inf, {}
            return
        self._troubled_since = min(self._troubled_since, now)
        may_end = state in _MAY_END and now < self._troubled_since + GRACE_SECONDS
        if not may_end and now >= self._logged_at.get(state, -math.inf) + REMIND_SECONDS:
            self._logged_at[state] = now
            _LOG.error(LogEvent.SUBSCRIPTION_STALLED, stream=self._stream, state=state, advice=status.advice)
