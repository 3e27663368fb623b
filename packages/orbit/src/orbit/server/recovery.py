"""Recovers lost attempts every 10 s, even in queues from which no worker claims (TSK-12)."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from orbit.model.limits import RECOVER_EVERY_SECONDS
from orbit.server.catalog import LogEvent
from seapost.internal import get_logger

_log: Final = get_logger("orbit.server", database_messages=False)


class Recovery:
    """The recovery loop; `recover` recovers all lost attempts and returns their number."""

    def __init__(self, recover: Callable[[], Awaitable[int]], *, every_seconds: float = RECOVER_EVERY_SECONDS) -> None:
        self._recover = recover
        self._every_seconds = every_seconds

    async def run(self) -> None:
        """Run until cancelled. A failed round is logged, and the next one tries again."""
        while True:
            await self.run_once()
            await asyncio.sleep(self._every_seconds)

    async def run_once(self) -> int:
        """Run one round; return the number of recovered attempts, or 0 after a failure."""
        try:
            recovered = await self._recover()
        except Exception as error:  # noqa: BLE001 - the next round tries again
            _log.warning(LogEvent.RECOVER_FAILED, exc_info=error)
            return 0
        if recovered:
            _log.info(LogEvent.ATTEMPTS_RECOVERED, number=recovered)
        return recovered
