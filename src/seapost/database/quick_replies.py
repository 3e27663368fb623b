"""Collects a statement's reply without registering its socket with the event loop.

psycopg adds and removes a reader and a timer for every statement. A nearby server often answers sooner than the other
tasks take for one turn of the loop, so polling the socket after that turn costs less.
"""

from __future__ import annotations

import asyncio
import select
from collections.abc import Awaitable, Callable
from typing import Any, Final, TypeVar

from psycopg import AsyncConnection
from psycopg.abc import PQGen
from psycopg.waiting import Ready, Wait

TURNS_MAX: Final = 3
MISSES_MAX: Final = 8

_WAIT_READ, _READY_READ = Wait.R, Ready.R

ResultT = TypeVar("ResultT")


class QuickReplies:
    """Wraps `AsyncConnection.wait` for one transaction, and stops polling after several slow replies in a row."""

    def __init__(self, connection: AsyncConnection[Any]) -> None:
        self._wait: Callable[..., Awaitable[Any]] = connection.wait
        self._poller = select.poll()
        self._poller.register(connection.pgconn.socket, select.POLLIN)
        self._misses = 0

    async def wait(self, gen: PQGen[ResultT], *args: object, **kwargs: object) -> ResultT:
        """Complete one exchange, leaving anything but a quick reply to psycopg."""
        task = asyncio.current_task()
        if self._misses >= MISSES_MAX or task is None:
            return await self._wait(gen, *args, **kwargs)
        try:
            state = next(gen)
            for _ in range(TURNS_MAX):
                if state != _WAIT_READ:
                    break
                try:
                    await asyncio.sleep(0)
                except asyncio.CancelledError as cancelled:
                    # Deliver it again inside psycopg's wait, which cancels the statement on the server.
                    _ = task.uncancel()
                    _ = task.cancel(*cancelled.args)
                    break
                if self._poller.poll(0):
                    state = gen.send(_READY_READ)
        except StopIteration as stop:
            self._misses, rest = 0, _finished(stop.value)
        else:
            self._misses, rest = self._misses + 1, _resumed(gen, state)
        return await self._wait(rest, *args, **kwargs)  # always: it raises if no standby has confirmed a COMMIT


def _finished(result: ResultT) -> PQGen[ResultT]:
    yield from ()
    return result


def _resumed(gen: PQGen[ResultT], state: Wait) -> PQGen[ResultT]:
    """The rest of an exchange that last yielded `state`."""
    try:
        while True:
            state = gen.send((yield state))
    except StopIteration as stop:
        return stop.value
