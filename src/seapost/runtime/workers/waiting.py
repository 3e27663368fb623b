"""Starts a worker whenever its database allows: for `wait_seconds=None`, and in a web server's lifespan."""

import asyncio
from collections.abc import AsyncGenerator, Callable, Mapping
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager, suppress
from time import monotonic
from typing import Final

import psycopg

from seapost.model.errors import SchemaMissing, SeapostError
from seapost.runtime.settings import DatabaseSettings
from seapost.runtime.workers.assembly import wait_for_database
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger, message_of

ROUND_SECONDS: Final = 30.0
"""How long one try waits for the database, and so the interval of the error in the log."""
PROBE_SECONDS: Final = 5.0
"""How long a lifespan waits for a server that does not answer."""
OUTAGES: Final = (psycopg.OperationalError, SchemaMissing)

Opening = Callable[[], AbstractAsyncContextManager[object]]


@asynccontextmanager
async def once_possible[OpenedT](
    opening: Callable[[], AbstractAsyncContextManager[OpenedT]], retried: tuple[type[Exception], ...]
) -> AsyncGenerator[OpenedT]:
    """Enter a block, trying again without limit after any of the `retried` errors."""
    task, began = asyncio.current_task(), monotonic()
    async with AsyncExitStack() as stack:
        while True:
            next_at = monotonic() + ROUND_SECONDS
            try:
                opened = await stack.enter_async_context(opening())
                break
            except retried as error:
                if task is not None and task.cancelling():  # an error of the clean-up has replaced the cancellation
                    raise
                _log_wait(error, monotonic() - began)
            await asyncio.sleep(next_at - monotonic())
        yield opened


@asynccontextmanager
async def in_background(opening: Opening) -> AsyncGenerator[None]:
    """Go on at once, and enter `opening` when that is possible. Failures are logged, since no caller is left."""
    opened, ended = asyncio.Event(), asyncio.Event()

    async def hold() -> None:
        async with once_possible(opening, (Exception,)):
            opened.set()
            await ended.wait()

    task = asyncio.create_task(hold(), name="seapost-start")
    try:
        yield
    finally:
        ended.set()
        if not opened.is_set():
            task.cancel()
            await asyncio.wait({task})
        if not task.cancelled():
            await task


@asynccontextmanager
async def despite_outage(opening: Opening, databases: Mapping[str, DatabaseSettings]) -> AsyncGenerator[None]:
    """Enter `opening`, in the background if one of the databases takes no connection. Any other obstacle raises."""
    async with AsyncExitStack() as stack:
        try:
            for section, database in databases.items():
                with suppress(SeapostError, psycopg.errors.InsufficientPrivilege):  # `opening` waits for a migration
                    await asyncio.wait_for(wait_for_database(database, section, wait_seconds=0), PROBE_SECONDS)
            await stack.enter_async_context(opening())
        except psycopg.OperationalError, TimeoutError:
            await stack.enter_async_context(in_background(opening))
        yield


def _log_wait(error: Exception, seconds: float) -> None:
    """The exception is not attached, because its variables hold the connection string."""
    is_shown = isinstance(error, SeapostError | psycopg.Error)
    reason = " ".join(message_of(error).split()) if is_shown else type(error).__name__
    get_logger("seapost.dispatcher").error(LogEvent.DISPATCHER_WAITING, seconds=round(seconds), reason=reason)
