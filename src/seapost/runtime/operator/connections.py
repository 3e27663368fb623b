"""The connections that the operator client reads with."""

import asyncio
import os
import time
from collections.abc import AsyncGenerator
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from pathlib import Path
from typing import Final

import psycopg

from seapost.model.errors import SeapostError
from seapost.model.inspection import DatabaseSection
from seapost.runtime.databases import Session, looking
from seapost.runtime.settings import Settings

IDLE_SECONDS: Final = 0.25
UNREADABLE: Final = (psycopg.Error, SeapostError)


class Readers:
    """Opens a connection for each read or, if `shared`, keeps one per database until `aclose`.

    Only the process and event loop that created it share those connections.
    """

    def __init__(self, settings: Settings, *, shared: bool = False) -> None:
        self._settings = settings
        self._process = os.getpid()
        self._loop = asyncio.get_running_loop() if shared else None
        self._open: dict[str, tuple[Session, AsyncExitStack, float]] = {}
        self._lock = asyncio.Lock()

    @asynccontextmanager
    async def connection(self, section: DatabaseSection = "database") -> AsyncGenerator[Session]:
        """A connection in autocommit mode, with the read timeout."""
        if self._settings.is_one_database:
            section = "database"  # `consumer.role` lacks the operator's privileges
        database = self._settings.consumer if section == "consumer" else self._settings.database
        if self._process != os.getpid() or self._loop is not asyncio.get_running_loop():
            async with looking(database, section) as connection:
                yield connection
            return
        async with self._lock:
            await self._discard_if_lost(section)
            if section in self._open:
                connection, stack, _ = self._open[section]
            else:
                stack = AsyncExitStack()
                connection = await stack.enter_async_context(looking(database, section))
            self._open[section] = connection, stack, time.monotonic()
        yield connection

    async def aclose(self) -> None:
        """Close the shared connections. Later reads open their own."""
        self._loop = None
        if self._process != os.getpid():
            self._disown()
            return
        async with AsyncExitStack() as closing, self._lock:
            for _, stack, _ in self._open.values():
                closing.push_async_callback(stack.aclose)
            self._open.clear()

    def _disown(self) -> None:
        """Replace a child's descriptors, or a finalizer that closes a connection would end the parent's session."""
        with Path(os.devnull).open("wb") as nowhere:
            for connection, _, _ in self._open.values():
                if not connection.closed:
                    os.dup2(nowhere.fileno(), connection.fileno(), inheritable=False)

    async def _discard_if_lost(self, section: str) -> None:
        if section not in self._open:
            return
        connection, stack, used_at = self._open[section]
        if time.monotonic() - used_at >= IDLE_SECONDS:
            with suppress(psycopg.Error):
                await connection.execute("")
        if connection.closed:
            del self._open[section]
            await stack.aclose()


def why_unreadable(error: Exception) -> str:
    """Describe an error of the consumer database without its message, which may quote the connection string."""
    if isinstance(error, psycopg.errors.InsufficientPrivilege):
        return "the consumer database's login lacks the seapost_operator role"
    return f"the consumer database could not be read ({type(error).__name__})"
