"""Aborts a statement as soon as its caller is cancelled, even if the server does not respond (F16).

When a caller is cancelled, psycopg sends a cancel request and waits several seconds for the server's response. That
would delay a shutdown, so the socket is shut down instead.
"""

import asyncio
import socket
from collections.abc import Callable, Coroutine
from contextlib import closing, suppress
from functools import partial
from typing import Any

import psycopg
from psycopg import AsyncConnection, BaseConnection


def abort_connection(connection: BaseConnection[Any]) -> None:
    """Shut the socket down through a duplicate descriptor; psycopg still closes the connection."""
    with (
        suppress(OSError, psycopg.Error),
        closing(socket.SocketType(fileno=socket.dup(connection.pgconn.socket))) as duplicate,
    ):
        duplicate.shutdown(socket.SHUT_RDWR)


async def shielded[ResultT](work: asyncio.Future[ResultT]) -> ResultT:
    """Await work without passing a cancellation on. `asyncio.shield` would log its later exception, secrets and all."""
    work.add_done_callback(lambda _: work.cancelled() or work.exception())
    await asyncio.wait([work])
    return work.result()


async def abort_on_cancel[ResultT](
    connection: AsyncConnection[Any], statements: Coroutine[Any, Any, ResultT]
) -> ResultT:
    """Run statements on an unshared connection, and shut its socket down if the caller is cancelled."""
    return await to_completion(statements, partial(abort_connection, connection))


async def to_completion[ResultT](
    work: Coroutine[Any, Any, ResultT], hurry: Callable[[], None] = lambda: None
) -> ResultT:
    """Run work that must not be interrupted. A cancellation calls `hurry`, and is raised when the work has ended."""
    running = asyncio.ensure_future(work)
    try:
        return await shielded(running)
    except asyncio.CancelledError:
        if not running.done():
            hurry()
        while not running.done():
            with suppress(asyncio.CancelledError):
                await asyncio.wait([running])
        raise
