"""The graceful stop of the inboxes behind a receiver or broker consumer (F16)."""

import asyncio
import math
from collections.abc import Sequence
from time import monotonic
from typing import Final

from seapost.inbox.receiving.receive import Receiving
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger

POLL_SECONDS: Final = 0.02


def has_abandoned(receivings: Sequence[Receiving]) -> bool:
    """Whether an inbox abandoned a running handler. Call it after the inboxes have closed."""
    return any(receiving.abandoned for receiving in receivings)


class Drain:
    """Stops the inboxes from starting handlers, and gives the running ones `seconds` to finish."""

    def __init__(self, receivings: Sequence[Receiving] = (), seconds: float = 0.0) -> None:
        self._receivings = receivings
        self._seconds = seconds
        self._deadline = math.inf

    @property
    def is_complete(self) -> bool:
        """Whether no handler was abandoned. Read it after the inboxes have closed."""
        return not has_abandoned(self._receivings)

    def start(self) -> None:
        """Begin the grace period; a second call ends it."""
        if self._deadline != math.inf:
            self._deadline = monotonic()
            return
        self._deadline = monotonic() + self._seconds
        get_logger("seapost.server").info(LogEvent.SERVER_STOPPING)
        for receiving in self._receivings:
            receiving.stop()
            receiving.log_running()

    def end_requests(self) -> None:
        """Answer the requests that are open when the time is up. A broken connection would look like a crash."""
        for receiving in self._receivings:
            asyncio.get_running_loop().call_later(self._deadline - monotonic(), receiving.end_requests)

    async def wait(self) -> None:
        """Return when the inboxes are idle or the time is up. A handler can outlive the request that started it."""
        if self._deadline == math.inf:
            self.start()
        while monotonic() < self._deadline and any(one.is_busy for one in self._receivings):  # noqa: ASYNC110
            await asyncio.sleep(POLL_SECONDS)
