"""One periodic query on behalf of all of a server's connections (WSS-08, F87)."""

import asyncio
from collections.abc import Awaitable, Callable, Generator, Sequence
from contextlib import contextmanager
from typing import Final

from orbit.model.codes import ErrorCode
from orbit.model.errors import OrbitError
from orbit.server.catalog import LogEvent
from seapost.internal import get_logger

_log: Final = get_logger("orbit.server", database_messages=False)


class Probe[KeyT]:
    """Passes its watchers' keys to `select` every `seconds`, and wakes those whose key it returns."""

    def __init__(self, select: Callable[[Sequence[KeyT]], Awaitable[Sequence[KeyT]]], seconds: float) -> None:
        self.seconds = seconds
        self._select = select
        self._watchers: dict[Callable[[], None], Callable[[], KeyT]] = {}
        self._next: asyncio.TimerHandle | asyncio.Task[None] | None = None

    @contextmanager
    def watching(self, key: Callable[[], KeyT], wake: Callable[[], None]) -> Generator[None]:
        """Take part until the block ends."""
        self._watchers[wake] = key
        self._next = self._next or asyncio.get_running_loop().call_later(self.seconds, self._start)
        try:
            yield
        finally:
            del self._watchers[wake]

    def _start(self) -> None:
        asked = {wake: key() for wake, key in self._watchers.items()}
        self._next = asyncio.create_task(self._ask(asked)) if asked else None

    async def _ask(self, asked: dict[Callable[[], None], KeyT]) -> None:
        keys = set(asked.values())
        try:
            keys = set(await self._select(list(keys)))
        except Exception as error:  # noqa: BLE001 - all are woken, so each connection meets the failure itself
            if not isinstance(error, OrbitError):
                _log.error(LogEvent.SESSION_FAILED, exc_info=error)
            elif error.code is ErrorCode.SERVICE_BUSY:  # but their queries would prolong an overload
                keys.clear()
        for wake, key in asked.items():
            if key in keys:
                wake()
        self._next = asyncio.get_running_loop().call_later(self.seconds, self._start)
