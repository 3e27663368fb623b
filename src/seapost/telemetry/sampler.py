"""Refreshes gauges in the background, so that the load on the database does not depend on scrapes (F83)."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Hashable, Mapping
from contextlib import ExitStack, suppress
from typing import Final, Self

from seapost.telemetry.catalog import REFRESHED, LogEvent
from seapost.telemetry.gauges import Gauges, Reading
from seapost.telemetry.logging import get_logger
from seapost.telemetry.metrics import PROCESS, Metrics

EVERY_SECONDS: Final = 5.0
READ_SECONDS_MAX: Final = 10.0
FIRST_SECONDS_MAX: Final = 2.0
CANCEL_SECONDS: Final = 1.0

Read = Callable[[Gauges], Awaitable[None]]

_log = get_logger("seapost.monitor")


class Sampler:
    """Calls named collectors in turn. One that fails or hangs invalidates only its own gauges.

    Args:
        collectors: functions that fill in gauges, by the value of the `collector` label.
        scope: identifies the database; see `Reading`.
        part: a component that is healthy exactly while the collectors succeed.
    """

    def __init__(
        self,
        collectors: Mapping[str, Read],
        *,
        every_seconds: float = EVERY_SECONDS,
        scope: Hashable = None,
        part: str | None = None,
        metrics: Metrics = PROCESS,
    ) -> None:
        self._collectors = collectors
        self._every_seconds = every_seconds
        self._scope = scope
        self._part = part
        self._metrics = metrics
        self._failing: set[str] = set()
        self._sampled = asyncio.Event()
        self._task: asyncio.Task[None] | None = None
        self._is_closed = False

    async def __aenter__(self) -> Self:
        try:
            await self.start()
        except BaseException:
            await self.aclose()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def start(self) -> None:
        """Start sampling unless it has started, and wait briefly for the first values."""
        if self._task is None:
            self._task = asyncio.create_task(self._run(), name="seapost-sampler")
        with suppress(TimeoutError):
            async with asyncio.timeout(FIRST_SECONDS_MAX):
                await self._sampled.wait()

    async def aclose(self) -> None:
        """Stop sampling and remove the gauges."""
        self._is_closed = True  # a driver may turn the cancellation into an error of its own
        # After one cancellation, psycopg waits for the server to confirm it, which a silent server never does.
        while self._task is not None and self._task.cancel():
            await asyncio.wait([self._task], timeout=CANCEL_SECONDS)

    async def _run(self) -> None:
        with ExitStack() as stack:
            readings = {name: stack.enter_context(self._metrics.reading(self._scope)) for name in self._collectors}
            for name, reading in readings.items():
                reading.publish(self._flags(name), valid_seconds=0)
            while True:
                for name, reading in readings.items():
                    await self._refresh(name, reading)
                    if self._is_closed:
                        return
                self._sampled.set()
                await asyncio.sleep(self._every_seconds)

    async def _refresh(self, name: str, reading: Reading) -> None:
        gauges = self._flags(name)
        try:
            async with asyncio.timeout(READ_SECONDS_MAX):
                await self._collectors[name](gauges)
        except Exception as error:  # noqa: BLE001 - sampling must outlive any failure
            reading.expire()
            if name not in self._failing:
                _log.warning(LogEvent.REFRESH_FAILED, collector=name, exc_info=error)
            self._failing.add(name)
        else:
            reading.publish(gauges, self._every_seconds + READ_SECONDS_MAX * len(self._collectors))
            self._failing.discard(name)

    def _flags(self, name: str) -> Gauges:
        gauges = Gauges()
        gauges.set(REFRESHED, 1, name)
        if self._part is not None:
            gauges.healthy(self._part, progressing=True)
        return gauges
