"""A readiness check of inboxes that returns promptly even if a database hangs."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from typing import Final

READY_SECONDS_MAX: Final = 2.0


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
        await asyncio.wait({run}, timeout=self._seconds_max)
        return run.result() if run.done() else TimeoutError()

    async def _check(self) -> BaseException | None:
        try:
            async with asyncio.timeout(self._seconds_max):
                results = await asyncio.gather(*(check() for check in self._checks), return_exceptions=True)
        except TimeoutError as error:
            return error
        return next((result for result in results if result is not None), None)
