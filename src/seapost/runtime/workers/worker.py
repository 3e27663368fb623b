"""The dispatcher and in-process inboxes as one object, for an application's own process."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from functools import partial
from types import EllipsisType
from typing import TYPE_CHECKING, Self

from seapost.database.urls import Dsn
from seapost.dispatcher.destination import Observer
from seapost.dispatcher.dispatcher import Dispatcher
from seapost.inbox.failures import NoProcess
from seapost.inbox.inbox import Inbox
from seapost.inbox.processes.spawning import INITIALIZER_MISSING, Initializer
from seapost.model.errors import InvalidSetting
from seapost.model.jobs import TO_WORKER
from seapost.outbox.application import Application
from seapost.runtime.lifecycle.event_loop import Loop, run_worker
from seapost.runtime.lifecycle.logs import follow_log_output
from seapost.runtime.lifecycle.user_code import classify
from seapost.runtime.serving.readiness import Readiness
from seapost.runtime.serving.web_process import refuse_green_thread
from seapost.runtime.settings import DatabaseSettings, Settings, resolve_settings
from seapost.runtime.settings.maintenance import DELETE_DAYS_MAX
from seapost.runtime.workers import dispatching
from seapost.runtime.workers.waiting import despite_outage, in_background
from seapost.tasks.inbox import TaskQueue
from seapost.tasks.queue import Queue
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger

if TYPE_CHECKING:
    from seapost.projections.projection import Projection


class Worker:
    """Delivers outbox events to the given inboxes and to the destinations in the settings.

    `async with worker` delivers in the background of the running event loop, and installs no signal or log handlers.
    `worker.run()` takes over the process. Any number of workers can share a database. It also takes the streams of
    the `[subscriptions]` settings into the outbox.

    Args:
        apps: inboxes and projections to run in this process, and the `Application`. Without it, the worker knows
            no schedules, receipt types or endpoint lookups, and does not compare its routes with the stored ones.
            A `Queue` stands for both an inbox and its application.
        dsn: the outbox database. Inboxes use it too, unless the settings name a `consumer` database.
        settings: instead of `dsn`. With neither, settings come from the environment and `seapost.toml` at startup.
        destinations: deliver only to these.
        wait_seconds: how long startup waits for the database and its schema. With None it waits without limit, and
            `async with` goes on at once while the worker waits in the background.
        on_outcome: called in the event loop with each claim and its consumer's answer, before that is verified and
            stored. Exceptions are logged.
        maintain: also run the `[maintenance]` policy, in a background thread.
        delete_after_days: delete delivered events after this many days, without archives. Overrides
            `maintenance.delete_after_days`; neither needs `maintain`.
        initializer: required if a task has `process=True`. A top-level function that each child process calls after
            its imports, to set up what this program has set up after its own; or None, if the imports are enough.
    """

    def __init__(
        self,
        *apps: Queue | Inbox | Projection | Sequence[Inbox | Projection] | Application,
        dsn: Dsn | None = None,
        settings: Settings | None = None,
        destinations: Sequence[str] = (),
        wait_seconds: float | None = 30.0,
        on_outcome: Observer | None = None,
        maintain: bool = False,
        delete_after_days: int | None = None,
        initializer: Callable[[], object] | EllipsisType | None = ...,
    ) -> None:
        if isinstance(destinations, str):
            raise InvalidSetting("destinations: must be a list of names, not a string.")
        self._loaded = [classify(f"apps[{position}]", app) for position, app in enumerate(apps)]
        self._lacks_initializer = initializer is ...
        self._initializer = None if initializer is ... or initializer is None else Initializer.of(initializer)
        self._dsn, self._settings = dsn, settings
        self._destinations = tuple(destinations)
        self._wait_seconds = wait_seconds
        self._on_outcome = on_outcome
        self._maintain = maintain
        self._delete_after_days = delete_after_days
        if delete_after_days is not None and not (
            type(delete_after_days) is int and 1 <= delete_after_days <= DELETE_DAYS_MAX
        ):
            raise InvalidSetting(f"delete_after_days: must be a whole number from 1 to {DELETE_DAYS_MAX}.")
        self._stack: AsyncExitStack | None = None
        self._running: tuple[Dispatcher, asyncio.Task[None], Readiness] | None = None

    def run(self, *, loop: Loop | str = Loop.AUTO) -> dict[str, object]:
        """Deliver until SIGTERM or SIGINT, then shut down gracefully. Call it in the main thread.

        Args:
            loop: `auto` prefers uvloop; `asyncio` uses the standard event loop.

        Returns:
            The report of `seapost dispatch --json`. `drained` is false if running work was abandoned.
        """
        report, _ = run_worker(dispatching.run(self._plan()), Loop(loop))
        return report

    @asynccontextmanager
    async def lifespan(self, _app: object = None) -> AsyncGenerator[None]:
        """Run for as long as an ASGI application does: `FastAPI(lifespan=worker.lifespan)`.

        If the database is down, the application starts anyway, and the worker follows when it can.
        """
        await self._open(outlasts_outage=True)
        try:
            yield
        finally:
            await self.__aexit__()

    def problems(self) -> list[str]:
        """Why a worker in an `async with` block cannot deliver, as `/readyz` reports it. Empty if it can."""
        if self._stack is not None and self._running is None:
            return ["waiting to start"]
        if self._running is None or self._running[1].done():
            return ["not running"]
        return self._running[2].problems()

    async def __aenter__(self) -> Self:
        await self._open(outlasts_outage=False)
        return self

    async def _open(self, *, outlasts_outage: bool) -> None:
        if self._stack is not None:
            raise RuntimeError("This Worker is already running.")
        refuse_green_thread("Worker")
        self._stack = AsyncExitStack()
        try:
            work = self._plan()
            opening = partial(self._delivering, work)
            if self._wait_seconds is None:
                opening = partial(in_background, opening)
            elif outlasts_outage:
                opening = partial(despite_outage, opening, _databases_of(work))
            if self._wait_seconds is None or outlasts_outage:  # the start may come too late to raise
                await dispatching.check_settings(work)
            await self._stack.enter_async_context(opening())
        except BaseException:
            await self.__aexit__()
            raise

    async def __aexit__(self, *_: object) -> None:
        stack, self._stack = self._stack, None
        if stack is not None:
            await stack.aclose()

    @asynccontextmanager
    async def _delivering(self, work: dispatching.Work) -> AsyncGenerator[None]:
        async with dispatching.opened_dispatcher(work, shares_port=True) as (dispatcher, receivings):
            await dispatcher.check_delivery_set()
            readiness = Readiness(dispatcher.obstacles, receivings)
            async with readiness.kept_current():
                task = asyncio.create_task(dispatcher.run(), name="seapost-worker")
                task.add_done_callback(_log_failure)
                self._running = dispatcher, task, readiness
                try:
                    yield
                finally:
                    self._running = None
                    dispatcher.stop()
                    await task

    def _plan(self) -> dispatching.Work:
        if TO_WORKER:
            raise NoProcess('Its module starts a Worker when it is imported. Add `if __name__ == "__main__":`.')
        local = [inbox.destination for one in self._loaded for inbox in one.inboxes]
        local += [name for one in self._loaded if one.application for name, _ in one.application.endpoint_lookups]
        settings = resolve_settings(self._dsn, self._settings, destinations=(*self._destinations, *local))
        if self._delete_after_days is not None:
            policy = settings.maintenance.model_copy(update={"delete_after_days": self._delete_after_days})
            settings = replace(settings, maintenance=policy)
        follow_log_output(settings.log.output)
        work = dispatching.plan_work(
            settings, names=self._destinations, loaded=self._loaded, wait_seconds=self._wait_seconds
        )
        for queue in (one for one in work.inboxes if isinstance(one, TaskQueue)):
            if self._lacks_initializer and queue.spawning.is_needed() and queue.destination in work.destinations:
                raise InvalidSetting(INITIALIZER_MISSING)
            queue.spawning.initializer, queue.spawning.lacks_initializer = self._initializer, self._lacks_initializer
        return replace(work, on_outcome=self._on_outcome, maintain=self._maintain)


def _databases_of(work: dispatching.Work) -> dict[str, DatabaseSettings]:
    settings = work.settings
    is_separate = work.inboxes and not settings.is_one_database
    return {"database": settings.database} | ({"consumer": settings.consumer} if is_separate else {})


def _log_failure(task: asyncio.Task[None]) -> None:
    """The error is raised only when the block ends, which may be days later."""
    if not task.cancelled() and (error := task.exception()) is not None:
        get_logger("seapost.dispatcher").error(LogEvent.DISPATCHER_STOPPED, exc_info=error)
