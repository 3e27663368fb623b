"""The flush fence: results commit asynchronously, and responses wait for a shared WAL flush.

A plain confirmation holds the row locks of its queue and its namespace's stream until its commit is flushed, which
limits a queue to one result per flush. With `CommitMode.FENCED` the SQL functions commit without waiting, and the
service holds back each receipt until a later synchronous commit, shared by all waiting requests, has returned (JRN-17,
decision 0016). WAL is written in order, so that commit also flushes all earlier ones.
"""

from __future__ import annotations

import asyncio
from enum import StrEnum
from typing import TYPE_CHECKING, Final

from psycopg import conninfo

from orbit.store import tasks as store

if TYPE_CHECKING:
    from orbit.store.database import Database

SETTING: Final = "orbit.commit"


class CommitMode(StrEnum):
    """How results are committed."""

    PLAIN = "plain"
    FENCED = "fenced"


def session_dsn(dsn: str, mode: CommitMode) -> str:
    """Connection string of sessions that commit results in this mode; only a `Tasks` of the same mode may use them."""
    options = conninfo.conninfo_to_dict(dsn).get("options") or ""
    return conninfo.make_conninfo(dsn, options=f"{options} -c {SETTING}={mode}".strip())


class FlushFence:
    """Runs one synchronous commit at a time, which covers all callers that arrived before it began."""

    def __init__(self, database: Database) -> None:
        self._database = database
        self._lock = asyncio.Lock()
        self._asked = 0
        self._covered = 0
        self.commits = 0
        """The number of synchronous commits, for benchmarks and tests."""

    async def passed(self) -> None:
        """Return when every commit that returned before this call is on disk.

        A running commit may have begun too early to cover the caller, so the caller waits for the next one. The first
        waiter runs it for all that are waiting by then. If that waiter fails or is cancelled, only it is affected, and
        the next waiter runs another commit.

        Raises:
            OrbitError: the commit failed. The flush is then unconfirmed, so the response must not be sent.
        """
        self._asked += 1
        mine = self._asked
        async with self._lock:
            if self._covered >= mine:
                return
            covers = self._asked
            await self._database.run(store.fence)
            self.commits += 1
            self._covered = covers
