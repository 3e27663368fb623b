"""Runs the periodic events of a dispatcher's applications, on connections borrowed from its pool."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Sequence
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING, Final

from seapost.dispatcher.session import Pool, session
from seapost.model.errors import BackPressure, ContractError, EventNotRoutable, InvalidSetting, NoActiveDeliverySet
from seapost.store import schedules as store
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger
from seapost.telemetry.sampler import CANCEL_SECONDS, READ_SECONDS_MAX

if TYPE_CHECKING:
    from seapost.outbox.application import Application
    from seapost.outbox.periodic import Schedule

LOOK_SECONDS: Final = 10.0
BUILD_SECONDS_MAX: Final = 30.0

_log = get_logger("seapost.periodic")


@asynccontextmanager
async def running_schedules(pool: Pool, applications: Sequence[Application]) -> AsyncGenerator[None]:
    """Append scheduled runs during the block. Each schedule has an asyncio task, so that none can delay another."""
    tickers: dict[store.Identity, _ScheduleLoop] = {}
    for application in applications:
        for schedule in application.schedules:
            schedule.check()
            if tickers.setdefault(schedule.identity, _ScheduleLoop(pool, schedule)).schedule is not schedule:
                raise InvalidSetting(f"apps: two applications declare the schedule {'/'.join(schedule.identity)}.")
    tasks = [asyncio.create_task(one.run(), name="seapost-periodic") for one in tickers.values()]
    try:
        yield
    finally:
        for one in tickers.values():
            one.is_closed = True  # a driver may turn the cancellation into an error of its own
        while running := [task for task in tasks if task.cancel()]:
            await asyncio.wait(running, timeout=CANCEL_SECONDS)


class _ScheduleLoop:
    def __init__(self, pool: Pool, schedule: Schedule) -> None:
        self.schedule, self.is_closed = schedule, False
        self._pool = pool
        self._occasion: store.Occasion = "start"

    async def run(self) -> None:
        failure = None
        while not self.is_closed:
            try:
                seconds, failure = await self._append_due(), None
            except Exception as error:  # noqa: BLE001 - the run stays due
                if type(error) is not failure and not self.is_closed:
                    _log.error(LogEvent.TICK_FAILED, schedule="/".join(self.schedule.identity), exc_info=error)
                seconds, failure = LOOK_SECONDS, type(error)
            await asyncio.sleep(0 if self.is_closed else min(seconds, LOOK_SECONDS))

    async def _append_due(self) -> float:
        """Append one scheduled run if it is due; return the seconds until the next may be."""
        schedule = self.schedule
        async with session(self._pool, READ_SECONDS_MAX, set()) as connection:
            stored = await schedule.declare(connection, self._occasion)
        if (stored.cron, stored.timezone) == (schedule.cron.expression, schedule.cron.timezone):
            self._occasion = "run"
        if stored.seconds > 0:
            return stored.seconds
        try:
            async with asyncio.timeout(BUILD_SECONDS_MAX):
                event = await schedule.build(stored)
            async with session(self._pool, READ_SECONDS_MAX, set()) as connection:
                await schedule.append(connection, stored, event)
        except Exception as error:
            with suppress(Exception):
                async with session(self._pool, READ_SECONDS_MAX, set()) as connection:
                    await store.fail(connection, schedule.identity, due_at=stored.next_at, why=_why(error))
            raise
        return 0


def _why(error: Exception) -> str:
    """Only Seapost's own texts: those of the application's exceptions may hold its data."""
    if isinstance(error, NoActiveDeliverySet | EventNotRoutable):
        return "the database has no route for its event. Run `seapost migrate --app APP`."
    is_own = isinstance(error, BackPressure) or (
        isinstance(error, ContractError) and error.pointer in {"/event", "/cron"}
    )
    return str(error) if is_own else f"{type(error).__name__}; the process logs it as `{LogEvent.TICK_FAILED}`."
