"""Finds due deliveries that no notification has announced, such as retries and delayed jobs (F72).

A destination is *idle* when its loop (`loop.py`) has found nothing and sleeps until it is woken. One query polls for
all idle destinations of the process, by default twice a second, so more destinations cost no more transactions. One
that has work is told to *sweep*, which is to claim from the very start of its queue.

That query only reads, and would not notice a missing privilege to claim. So every tenth poll also *nudges* one idle
destination, each in turn, which makes it claim as usual.

A second loop lets the idle destinations take turns at asking whether their consumers still have their latest receipts.
A consumer that was restored from a backup has lost them (`receipt_check.py`).
"""

import asyncio
from collections.abc import Mapping
from itertools import count, cycle
from typing import Final

from seapost.dispatcher.claim import pause_after
from seapost.dispatcher.context import Context
from seapost.dispatcher.liveness import LoopHeartbeat
from seapost.dispatcher.loop import DestinationLoop
from seapost.dispatcher.wake import POLL_JITTER
from seapost.store import dispatcher as store
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger

POLLS_PER_CLAIM: Final = 10
RECEIPT_CHECK_SECONDS: Final = 0.5

_LOG: Final = get_logger("seapost.dispatcher")


class Poller:
    """The loops that work for idle destinations. Both run until they are cancelled."""

    def __init__(self, context: Context, destinations: Mapping[str, DestinationLoop]) -> None:
        self._context = context
        self._destinations = destinations
        self._is_failing = False
        self.heartbeat = LoopHeartbeat("poll", context.clock)

    async def run(self) -> None:
        """Wake the idle destinations that have work."""
        context = self._context
        every_seconds, seconds = context.settings.poll_seconds[-1], 0.0
        for number in count(1):
            # A slow poll is repeated less often. It is slow while an old snapshot keeps vacuum from cleaning the index.
            pause = max(every_seconds, pause_after(seconds))
            self.heartbeat.expect(pause + context.settings.database_seconds_max)
            await asyncio.sleep(pause * context.rng.uniform(1.0 - POLL_JITTER, 1.0))
            idle = [name for name, loop in self._destinations.items() if loop.is_idle]
            due, seconds = await self._due(idle) if idle else ([], 0.0)
            for name in idle:
                loop = self._destinations[name]
                if name in due:
                    loop.sweep()
                elif loop.is_idle:
                    loop.polled()
            if idle and number % POLLS_PER_CLAIM == 0:
                self._destinations[idle[number // POLLS_PER_CLAIM % len(idle)]].nudge()

    async def check_receipts(self) -> None:
        """Detect the restore of a consumer that gets no deliveries."""
        checked = [loop for loop in self._destinations.values() if loop.link.check.lookup is not None]
        for loop in cycle(checked):
            await asyncio.sleep(max(RECEIPT_CHECK_SECONDS, self._context.settings.poll_seconds[-1] / len(checked)))
            if loop.is_idle:
                loop.link.check.idle()

    async def _due(self, idle: list[str]) -> tuple[list[str], float]:
        """The destinations to wake, and the query's duration. After an error all of them claim for themselves."""
        context = self._context
        try:
            with context.watching("poll"):
                async with context.session() as connection:
                    started_at = context.clock()
                    due = await store.due(connection, idle)
                    self._is_failing = False
                    return due, context.clock() - started_at
        except Exception as error:  # noqa: BLE001 - no error may end polling
            if not self._is_failing:
                _LOG.warning(LogEvent.CLAIM_FAILED, exc_info=error)
            self._is_failing = True
            return idle, 0.0
