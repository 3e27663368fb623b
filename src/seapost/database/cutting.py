"""Statements that end with whoever waits for them, also when the server is silent (F16).

psycopg asks the server to cancel a statement whose caller is cancelled, and waits for its answer for several seconds. A
process that is told to stop has no use for that answer.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Coroutine
from contextlib import suppress
from typing import Any, TypeVar

import psycopg
from psycopg import AsyncConnection, BaseConnection

ResultT = TypeVar("ResultT")


def cut(connection: BaseConnection[Any]) -> None:
    """Shut the socket down through a duplicate; the connection itself stays psycopg's to close."""
    with suppress(OSError, psycopg.Error), socket.socket(fileno=socket.dup(connection.pgconn.socket)) as duplicate:
        duplicate.shutdown(socket.SHUT_RDWR)


async def cut_when_cancelled(connection: AsyncConnection[Any], statements: Coroutine[Any, Any, ResultT]) -> ResultT:
    """Run statements on a connection that nobody else uses; a cancelled caller leaves it with its socket cut."""
    running = asyncio.ensure_future(statements)
    try:
        return await asyncio.shield(running)
    except asyncio.CancelledError:
        if not running.done():
            cut(connection)
        with suppress(Exception):
            _ = await running  # it fails at once
        raise
