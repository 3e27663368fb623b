"""The readiness check (OPS-05): the database responds and its schema matches this release.

A result is used for 1 s. For the next second, requests still use it while a new check runs in the background. After 2
s, requests wait for the check. An unreachable database and a check that times out both count as not ready.
"""

import asyncio
from collections.abc import Awaitable, Callable
from time import monotonic
from typing import Final

from orbit.model.codes import ErrorCode
from orbit.model.errors import OrbitError
from orbit.model.limits import READINESS_KEPT_SECONDS, RECOVER_EVERY_SECONDS
from orbit.server.catalog import LogEvent
from seapost.internal import get_logger

FRESH_SECONDS: Final = READINESS_KEPT_SECONDS / 2
UNREACHABLE: Final = "the database cannot be reached"

_log: Final = get_logger("orbit.server", database_messages=False)

Check = Callable[[], Awaitable[tuple[str, ...]]]


class Readiness:
    """Caches the result of a check for at most 2 seconds.

    `check` returns the reasons for not serving, or none if the server is ready. An exception other than SERVICE_BUSY
    counts as an unreachable database. `clock` returns seconds.
    """

    def __init__(self, check: Check, *, clock: Callable[[], float] = monotonic) -> None:
        self._check = check
        self._clock = clock
        self._reasons: tuple[str, ...] = ()
        self._at: float | None = None
        self._ready_since = 0.0
        self._running: asyncio.Task[None] | None = None

    @property
    def known(self) -> tuple[str, ...] | None:
        """The cached reasons, or None if they are missing or 2 s old. After 1 s, starts a background check."""
        if self._at is None:
            return None
        age = self._clock() - self._at
        if age >= READINESS_KEPT_SECONDS:
            return None
        if age >= FRESH_SECONDS:
            self._start()
        return self._reasons

    async def reasons(self) -> tuple[str, ...]:
        """Return the reasons for not serving, waiting for a check if the cached result is stale."""
        known = self.known
        if known is None:
            await asyncio.shield(self._start())
            known = self._reasons
        return known

    async def has_lasted(self, seconds: float) -> bool:
        """Whether the server has been ready for so long without a break."""
        return not await self.reasons() and self._clock() - self._ready_since >= seconds

    async def close(self) -> None:
        """Cancel a running check."""
        if self._running is not None:
            self._running.cancel()
            await asyncio.gather(self._running, return_exceptions=True)

    def _start(self) -> asyncio.Task[None]:
        if self._running is None or self._running.done():
            self._running = asyncio.create_task(self._run())
        return self._running

    async def _run(self) -> None:
        try:
            found = await self._check()
        except OrbitError as error:
            # A busy database is reachable and gives no sign of a schema change, so keep the last result.
            found = self._reasons if error.code is ErrorCode.SERVICE_BUSY else (UNREACHABLE,)
        except Exception as error:  # noqa: BLE001 - any other failure means that the service is not ready
            found = (UNREACHABLE,)
            _log.warning(LogEvent.NOT_READY, reasons=found, exc_info=error)
        if found != self._reasons:
            _log.info(LogEvent.NOT_READY if found else LogEvent.READY, reasons=found)
        # Each round of recovery asks for a check, so a longer gap means that this process or its database stood still.
        if self._reasons or self._at is None or self._clock() - self._at > 2 * RECOVER_EVERY_SECONDS:
            self._ready_since = self._clock()
        self._reasons, self._at = found, self._clock()
