"""Runs the readiness check on its own event loop, so that its timeout measures the database and not the server's load.

The check makes several round trips. With thousands of connections, each can wait a second for the server's loop.
"""

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable
from concurrent.futures import Future
from contextlib import asynccontextmanager
from typing import Any, Final

from psycopg import AsyncConnection

from orbit.server.readiness import Check
from orbit.store.database import Database

CHECK_SECONDS_MAX: Final = 3.0


@asynccontextmanager
async def check_thread(
    database: Database, reasons: Callable[[AsyncConnection[Any]], Awaitable[tuple[str, ...]]]
) -> AsyncGenerator[Check]:
    """Open `database` in a thread, and yield a check that runs `reasons` there or raises TimeoutError."""
    opened, closing = Future[asyncio.AbstractEventLoop](), Future[None]()

    async def keep_open() -> None:
        async with database:
            opened.set_result(asyncio.get_running_loop())
            await asyncio.wrap_future(closing)

    async def check() -> tuple[str, ...]:
        answer = asyncio.run_coroutine_threadsafe(database.run(reasons), opened.result())
        try:
            return await asyncio.wait_for(asyncio.wrap_future(answer), CHECK_SECONDS_MAX)
        except TimeoutError:
            if answer.cancel():
                raise
            return answer.result()  # it has come, but this loop was too busy to notice

    thread = asyncio.create_task(asyncio.to_thread(asyncio.run, keep_open()))
    try:
        await asyncio.wait({thread, asyncio.wrap_future(opened)}, return_when=asyncio.FIRST_COMPLETED)
        if thread.done():
            thread.result()
        yield check
    finally:
        closing.set_result(None)
        await thread
