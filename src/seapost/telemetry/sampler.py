"""Refreshes gauges in the background, so that the load on the database does not depend on scrapes (F83)."""

import asyncio
from collections.abc import Awaitable, Callable, Generator, Hashable, Mapping
from contextlib import ExitStack, contextmanager, suppress
from contextvars import ContextVar
from typing import Final, Self

from seapost.telemetry.catalog import REFRESHED
from seapost.telemetry.gauges import Gauges, Reading
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger
from seapost.telemetry.metrics import PROCESS, Metrics

EVERY_SECONDS: Final = 5.0
READ_SECONDS_MAX: Final = 10.0
FIRST_SECONDS_MAX: Final = 2.0
CANCEL_SECONDS: Final = 1.0

Read = Callable[[Gauges], Awaitable[None]]

_log = get_logger("seapost.monitor")
_deferred: ContextVar[list[Callable[[], Awaitable[None]]] | None] = ContextVar("deferred_samplers", default=None)


@contextmanager
def deferred_sampling() -> Generator[Callable[[], Awaitable[None]]]:
    """Keep the samplers that this block creates from querying a database for metrics that may never be scraped.

    Yields a function to await before each scrape. Its first call starts them, and waits briefly for their values.
    """
    starts: list[Callable[[], Awaitable[None]]] = []

    async def start_all() -> None:
        await asyncio.gather(*(start() for start in starts))
        starts.clear()

    token = _deferred.set(starts)
    try:
        yield start_all
    finally:
        _deferred.reset(token)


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
        self._failing: dict[str, bool] = {}  # whether the failure was logged
        self._sampled = asyncio.Event()
        self._task: asyncio.Task[None] | None = None
        self._is_closed = False
        starts = _deferred.get()
        self._is_deferred = starts is not None
        if starts is not None:
            starts.append(self._start)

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
        """Start sampling unless it has started or is deferred, and wait briefly for the first values."""
        if not self._is_deferred:
            await self._start()

    async def _start(self) -> None:
        if self._is_closed:
            return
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
            is_fault = name in self._failing or not isinstance(error, TimeoutError)  # else the machine may be busy
            if is_fault and not self._failing.get(name):
                _log.warning(LogEvent.REFRESH_FAILED, collector=name, exc_info=error)
            self._failing[name] = is_fault
        else:
            reading.publish(gauges, self._every_seconds + READ_SECONDS_MAX * len(self._collectors))
            self._failing.pop(name, None)

    def _flags(self, name: str) -> Gauges:
        gauges = Gauges()
        gauges.set(REFRESHED, 1, name)
        if self._part is not None:
            gauges.healthy(self._part, progressing=True)
        return gauges
