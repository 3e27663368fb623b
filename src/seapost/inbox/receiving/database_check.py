"""Checks that a consumer's database can take receipts: it must answer, and must not be read-only.

`Receiving.ready` calls this. The check also reloads the `MemberDirectory`, the in-memory copy of the routes that are
registered in that database (`directory.py`). Several inboxes can share one check and its pool, so that they need no
connections of their own while they are idle.
"""

import asyncio
import math
from time import monotonic

from seapost.database.pool import AsyncPool
from seapost.inbox.receiving.directory import MemberDirectory
from seapost.store.handler_transaction import is_read_only


class DatabaseCheck:
    """Runs one check at a time. If it succeeds, the callers that were waiting for it need no check of their own."""

    def __init__(self, pool: AsyncPool, directory: MemberDirectory | None = None) -> None:
        self.pool = pool
        self._directory = directory or MemberDirectory(pool)
        self._lock = asyncio.Lock()
        self._passed_at = -math.inf

    async def is_writable(self) -> bool:
        """Reload the routes, and return whether the server takes writes. Raises what the database raises."""
        asked_at = monotonic()
        async with self._lock:
            if self._passed_at < asked_at:
                await self._directory.refresh()
                async with self.pool.connection() as connection:
                    if await is_read_only(connection):
                        return False
                self._passed_at = monotonic()
        return True
