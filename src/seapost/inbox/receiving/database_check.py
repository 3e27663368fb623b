"""Checks that a consumer's database can take receipts. Inboxes that share one check need no connection while idle."""

import asyncio
import math
from time import monotonic

from seapost.database.pool import AsyncPool
from seapost.inbox.receiving.directory import MemberDirectory
from seapost.store.handler_transaction import is_read_only


class DatabaseCheck:
    """Callers that wait for a check in progress share its success."""

    def __init__(self, pool: AsyncPool, directory: MemberDirectory | None = None) -> None:
        self.pool = pool
        self._directory = directory or MemberDirectory(pool)
        self._lock = asyncio.Lock()
        self._passed_at = -math.inf

    async def is_writable(self) -> bool:
        """Read the registry and the server's state; raises what the database raises."""
        asked_at = monotonic()
        async with self._lock:
            if self._passed_at < asked_at:
                await self._directory.refresh()
                async with self.pool.connection() as connection:
                    if await is_read_only(connection):
                        return False
                self._passed_at = monotonic()
        return True
