"""The checks behind both `/readyz` and `problems()` of a dispatcher or a broker's consumer."""

import asyncio
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import asynccontextmanager
from functools import partial
from typing import Final

from psycopg.errors import InsufficientPrivilege

from seapost.inbox.receiving.receive import Receiving
from seapost.runtime.deployment.privileges import CONSUMER, require_roles
from seapost.server.probe import READY_SECONDS_MAX, Probe

REFRESH_SECONDS: Final = 5.0


class Readiness:
    """Combines a process's own problems with the last check of its inboxes. Create it in the event loop."""

    def __init__(self, own: Callable[[], list[str]], receivings: Sequence[Receiving]) -> None:
        self._own = own
        with_roles = {one.check: one for one in reversed(receivings)}.values()  # once for each pool
        self._probe = Probe(partial(_ready, one) if one in with_roles else one.ready for one in receivings)
        self._of_inboxes: list[str] = []
        self._loop = asyncio.get_running_loop()

    def problems(self) -> list[str]:
        """Why no work can be done, without waiting."""
        return self._own() + self._of_inboxes

    def checked(self) -> list[str]:
        """The problems after a new check. Call it from another thread."""
        try:
            return asyncio.run_coroutine_threadsafe(self._check(), self._loop).result(READY_SECONDS_MAX + 1.0)
        except TimeoutError:
            return ["event loop: no answer"]

    @asynccontextmanager
    async def kept_current(self) -> AsyncGenerator[None]:
        """Check the inboxes now, and in the background during the block."""

        async def repeat() -> None:
            while True:
                await asyncio.sleep(REFRESH_SECONDS)
                await self._check()

        await self._check()
        task = asyncio.create_task(repeat(), name="seapost-readiness")
        try:
            yield
        finally:
            task.cancel()
            await asyncio.wait({task})

    async def _check(self) -> list[str]:
        error = await self._probe.failure()
        is_ours = isinstance(error, InsufficientPrivilege) and error.pgresult is None  # other messages may quote data
        self._of_inboxes = [] if error is None else [f"inbox: {error if is_ours else type(error).__name__}"]
        return self.problems()


async def _ready(receiving: Receiving) -> None:
    pool = receiving.check.pool
    if not receiving.is_busy or pool.get_stats().get("pool_available"):  # handlers may hold them all
        async with pool.connection() as connection:
            await require_roles(connection, [CONSUMER])
    await receiving.ready()
