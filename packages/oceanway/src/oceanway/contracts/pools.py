"""Gives each process and event loop its own connection pool, because a connection works only where it was opened.

Orbit's SDK imports neither Seapost nor OceanWay, so both applications have this file. A test keeps them equal.
"""

import asyncio
import os
import weakref
from collections.abc import AsyncGenerator, Callable
from threading import get_ident
from types import AsyncGeneratorType
from typing import Protocol, cast


class _Closable(Protocol):
    async def aclose(self) -> None: ...


class PerProcess[PoolT]:
    """A forked child leaves its parent's pool untouched. It goes by process ID, since uWSGI forks without hooks."""

    def __init__(self, make: Callable[[], PoolT]) -> None:
        self._make = make
        self._pools = {os.getpid(): make()}

    def get(self) -> PoolT:
        """The pool of this process."""
        return self._pools.get(os.getpid()) or self._pools.setdefault(os.getpid(), self._make())


class PerLoop[AsyncPoolT: _Closable]:
    """As `PerProcess`, for each event loop. A loop closes its pool when it shuts down its asynchronous generators."""

    def __init__(self, make: Callable[[], AsyncPoolT]) -> None:
        make()  # an invalid proxy fails here, and not at the first request
        self._make = make
        self._pools: dict[tuple[int, asyncio.AbstractEventLoop], tuple[AsyncPoolT, AsyncGeneratorType[None], int]] = {}

    async def get(self) -> AsyncPoolT:
        """The pool of the running loop. It never suspends, so a cancelled task can call it."""
        key = os.getpid(), asyncio.get_running_loop()
        if (found := self._pools.get(key)) and found[1].ag_frame is not None:
            return found[0]
        for (process, loop), (_, _, thread) in self._pools.copy().items():
            if process == os.getpid() and (loop.is_closed() or (thread == get_ident() and not loop.is_running())):
                self._pools.pop((process, loop), None)  # if it was not shut down, the garbage collector closes it
        pool = self._make()
        closer = cast("AsyncGeneratorType[None]", _closer(weakref.ref(pool), os.getpid()))
        self._pools[key] = pool, closer, get_ident()
        await anext(closer)
        return pool

    async def aclose(self) -> None:
        """Close the pool of the running loop."""
        if found := self._pools.get((os.getpid(), asyncio.get_running_loop())):
            await found[0].aclose()
            if not found[1].ag_running:
                await found[1].aclose()


async def _closer(reference: weakref.ref[_Closable], process: int) -> AsyncGenerator[None]:
    """The reference is weak, because closing a collected connection could hit another one with its descriptor."""
    try:
        yield
    finally:
        if os.getpid() == process and (pool := reference()):
            await pool.aclose()
