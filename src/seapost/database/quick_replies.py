"""Keeps a pooled connection's socket registered with the event loop from one statement to the next.

psycopg adds and removes a reader and a timer for every statement, which costs more than a short statement itself.
"""

import asyncio
import os
import select
from contextlib import suppress
from typing import Any, Final

from psycopg import AsyncConnection
from psycopg.abc import PQGen
from psycopg.pq import TransactionStatus
from psycopg.pq.abc import PGconn
from psycopg.rows import TupleRow
from psycopg.waiting import Ready, Wait

_ACTIVE: Final = int(TransactionStatus.ACTIVE)
_WAIT_READ: Final = int(Wait.R)
_READY_READ: Final = Ready.R


class _Reader:
    """Watches a duplicate descriptor: libpq closes its own when the connection fails, too early to unregister it."""

    def __init__(self, descriptor: int) -> None:
        self.loop = asyncio.get_running_loop()
        self.waiter: asyncio.Future[None] | None = None
        self.is_open = True
        self._descriptor, self._poller = os.dup(descriptor), select.poll()
        self._poller.register(self._descriptor, select.POLLIN)
        self.loop.add_reader(self._descriptor, self._readable)

    def close(self) -> None:
        if self.is_open:
            self.is_open = False
            self.loop.remove_reader(self._descriptor)
            os.close(self._descriptor)
        if self.waiter is not None and not self.waiter.done():
            self.waiter.set_result(None)

    def _readable(self) -> None:
        if not (events := self._poller.poll(0)):  # the input was read after the loop had looked
            return
        # The loop would report unread input in every iteration, and uvloop stops watching a socket that was reset.
        if self.waiter is None or events[0][1] != select.POLLIN:
            self.close()
        elif not self.waiter.done():
            self.waiter.set_result(None)


class QuickReplies(AsyncConnection[TupleRow]):
    """Waits for replies itself if `keeps_reader` is set, and leaves every other wait to psycopg."""

    pgconn: PGconn  # a documented attribute of the instance
    keeps_reader = False
    _reader: _Reader | None = None

    async def wait[ResultT](self, gen: PQGen[ResultT], *args: Any, **kwargs: Any) -> ResultT:
        """Complete one exchange with the server."""
        is_plain = not (args or kwargs or self.pgconn.transaction_status == _ACTIVE)  # no COPY or pipeline
        if not is_plain or (reader := self._open_reader()) is None or reader.loop is not asyncio.get_running_loop():
            return await super().wait(gen, *args, **kwargs)
        try:
            state = next(gen)
            while state == _WAIT_READ and reader.is_open:
                reader.waiter = reader.loop.create_future()
                try:
                    await reader.waiter
                except asyncio.CancelledError as cancelled:
                    task: Any = asyncio.current_task()  # again inside psycopg's wait, which cancels the statement
                    task.uncancel()
                    task.cancel(*cancelled.args)
                    break
                finally:
                    reader.waiter = None
                state = gen.send(_READY_READ)
        except StopIteration as stop:
            return stop.value
        reader.close()
        return await super().wait(_resumed(gen, state))

    async def close(self) -> None:
        """Close the connection, and wake a statement that is waiting on it."""
        if self._reader is not None:
            self._reader.close()
        await super().close()

    def _open_reader(self) -> _Reader | None:
        if self.keeps_reader and not (self._reader and self._reader.is_open):
            self._reader = None
            with suppress(OSError):  # no descriptor is left
                self._reader = _Reader(self.pgconn.socket)
        return self._reader


def _resumed[ResultT](gen: PQGen[ResultT], state: Wait) -> PQGen[ResultT]:
    """The rest of an exchange that last yielded `state`."""
    try:
        while True:
            state = gen.send((yield state))
    except StopIteration as stop:
        return stop.value
