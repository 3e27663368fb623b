"""Renews leases from a thread while something blocks the event loop, such as `time.sleep` in an `async def` (DLV-26).

At regular intervals, the thread checks whether the loop still responds. While it does not, the thread makes the
renewals that are due. It opens a connection only for them, because a pool works only in its own loop.
"""

import asyncio
from collections.abc import Awaitable, Callable, Generator, Sequence
from contextlib import contextmanager
from threading import Event, Thread
from time import monotonic
from typing import Any

from psycopg import AsyncConnection
from psycopg_pool import AsyncConnectionPool

from seapost.database.checkout import AsyncPool
from seapost.database.sessions import SessionOptions, connect_async, with_parameters

Renewal = Callable[[AsyncConnection[Any]], Awaitable[None]]


@contextmanager
def standing_in(
    pool: AsyncConnectionPool[Any],
    due: Callable[[float], Sequence[Renewal]],
    *,
    tick_seconds: float,
    on_error: Callable[[Exception], object],
) -> Generator[None]:
    """Watch the running event loop during the block. The thread calls both functions.

    Args:
        pool: whose address and session options to use.
        due: given how long the loop has been blocked, returns the renewals to make now.
    """
    loop, ended = asyncio.get_running_loop(), Event()

    def watch() -> None:
        while not ended.wait(tick_seconds):
            asked_at, answered = monotonic(), Event()
            try:
                loop.call_soon_threadsafe(answered.set)
            except RuntimeError:  # the loop was closed
                return
            while not (answered.wait(tick_seconds) or ended.is_set() or loop.is_closed()):
                try:
                    if renewals := due(monotonic() - asked_at):
                        asyncio.run(_renew(pool, renewals, on_error))
                except Exception as error:  # noqa: BLE001 - tried again at the next check
                    on_error(error)

    Thread(target=watch, name="seapost-leases", daemon=True).start()
    try:
        yield
    finally:
        ended.set()


async def _renew(
    pool: AsyncConnectionPool[Any], renewals: Sequence[Renewal], on_error: Callable[[Exception], object]
) -> None:
    options = pool.connector.options if isinstance(pool, AsyncPool) and pool.connector else SessionOptions()
    async with await connect_async(str(pool.conninfo), options, autocommit=True) as connection:
        for renewal in renewals:
            try:
                async with with_parameters(connection):
                    await renewal(connection)
            except Exception as error:  # noqa: BLE001 - the blocked loop may hold the locks of this one alone
                on_error(error)
