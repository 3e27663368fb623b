"""Connections for commands: one per command, named `orbit-cli`, never `orbit-server` (MIG-08)."""

from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from typing import Any, Final

from psycopg import AsyncConnection

from orbit.cli.options import dsn_of
from orbit.model.limits import IDLE_IN_TRANSACTION_SECONDS, LOCK_SECONDS, STATEMENT_SECONDS
from orbit.store.database import Database
from seapost.internal import RoleTimeouts, SessionOptions, connect_async, part_dsn

Session = AsyncConnection[Any]

PART: Final = "cli"
LOOK_SECONDS: Final = 3.0
"""Timeout of read-only commands; shorter than that of any write (F83)."""

_ACTING: Final = RoleTimeouts(STATEMENT_SECONDS, LOCK_SECONDS, IDLE_IN_TRANSACTION_SECONDS)
_LOOKING: Final = RoleTimeouts(LOOK_SECONDS, LOOK_SECONDS, LOOK_SECONDS)


def command_dsn(dsn: str | None) -> str:
    """Return the connection string from the option or the environment, with the CLI's application name."""
    return part_dsn(dsn_of(dsn), PART, program="orbit")


@asynccontextmanager
async def _session(dsn: str | None, timeouts: RoleTimeouts) -> AsyncGenerator[Session]:
    async with await connect_async(command_dsn(dsn), SessionOptions(timeouts), autocommit=True) as connection:
        yield connection


def looking(dsn: str | None) -> AbstractAsyncContextManager[Session]:
    """Open a session for a read-only command."""
    return _session(dsn, _LOOKING)


def acting(dsn: str | None) -> AbstractAsyncContextManager[Session]:
    """Open a session for a command that writes, with the same timeouts as the server (LCK-11)."""
    return _session(dsn, _ACTING)


async def changed[ResultT](dsn: str | None, change: Callable[[Database], Awaitable[ResultT]]) -> ResultT:
    """Run `change` on the database and return its result; transactions are retried after a conflict (LCK-11)."""
    async with Database(dsn_of(dsn), part=PART, size_max=1) as database:
        return await change(database)
