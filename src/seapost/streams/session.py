"""What the background tasks of a stream share: database calls with a time limit, and retries after any failure."""

import asyncio
import random
import time
from contextlib import AbstractAsyncContextManager
from typing import Final

from seapost.dispatcher.session import Connection, Pool, backoff_seconds, hang_up, session
from seapost.model.errors import SeapostError
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger
from seapost.transport.brokers.interface import BrokerUnavailable

CALL_SECONDS: Final = 60.0
REPORT_SECONDS: Final = 60.0
STOP_SECONDS: Final = 2.0

_LOG: Final = get_logger("seapost.streams")


class Runner:
    """The database sessions and the failures of one background task."""

    def __init__(self, pool: Pool, stream: str) -> None:
        self._pool, self._stream = pool, stream
        self._in_use: set[Connection] = set()
        self._failures = 0
        self._reported: tuple[str, float] = ("", 0.0)
        self._random = random.Random()

    def session(self, seconds_max: float = CALL_SECONDS) -> AbstractAsyncContextManager[Connection]:
        """A connection in autocommit mode."""
        return session(self._pool, seconds_max, self._in_use)

    def succeeded(self) -> None:
        """End the backoff."""
        self._failures = 0

    async def failed(self, error: Exception) -> None:
        """Log an error, at most once a minute while it stays the same, and wait before the next attempt."""
        reason = str(error) if isinstance(error, BrokerUnavailable | SeapostError) else type(error).__name__
        if reason != self._reported[0] or time.monotonic() > self._reported[1] + REPORT_SECONDS:
            self._reported = reason, time.monotonic()
            _LOG.warning(LogEvent.TRANSPORT_FAILED, stream=self._stream, reason=reason, exc_info=error)
        self._failures += 1
        await asyncio.sleep(backoff_seconds(self._failures, self._random))

    async def stop(self, task: asyncio.Task[None]) -> None:
        """Give a task that has been told to end a moment, then cancel it, even if the database is silent."""
        try:
            await asyncio.wait([task], timeout=STOP_SECONDS)
            await hang_up(self._in_use, 0.01)
        finally:
            task.cancel()
            await asyncio.wait([task])
