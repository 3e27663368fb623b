"""A readiness check of inboxes that returns promptly even if a database hangs."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterable
from typing import Any, Final

READY_SECONDS_MAX: Final = 2.0
STEPS: Final = 20
"""The timeout is counted in steps, so that a stall of the event loop uses up only one of them."""
BUSY_FACTOR: Final = 3
"""Stalls extend the timeout up to so many times its length."""


class Probe:
    """Runs checks that raise when no work can be done; concurrent callers share one run."""

    def __init__(self, checks: Iterable[Callable[[], Awaitable[None]]], seconds_max: float = READY_SECONDS_MAX) -> None:
        self._checks = tuple(checks)
        self._seconds_max = seconds_max
        self._run: asyncio.Task[BaseException | None] | None = None

    async def failure(self) -> BaseException | None:
        """The error of a check that failed or took too long; None when all passed."""
        if self._run is None or self._run.done():
            self._run = asyncio.create_task(self._check())
        run = self._run
        # The run's own timeout is not enough: psycopg waits for the server when a query is cancelled.
        return run.result() if await self._ends_in_time(run) else TimeoutError()

    async def _check(self) -> BaseException | None:
        checks = asyncio.gather(*(check() for check in self._checks), return_exceptions=True)
        try:
            if await self._ends_in_time(checks):
                return next((result for result in checks.result() if result is not None), None)
            return TimeoutError()
        finally:
            checks.cancel()
            await asyncio.gather(checks, return_exceptions=True)

    async def _ends_in_time(self, work: asyncio.Future[Any]) -> bool:
        deadline = time.monotonic() + BUSY_FACTOR * self._seconds_max
        for _ in range(STEPS):
            if not work.done() and time.monotonic() < deadline:
                await asyncio.wait({work}, timeout=self._seconds_max / STEPS)
        return work.done()
