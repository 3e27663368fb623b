"""The services of a server process, which are opened and closed together."""

from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any, Final

from psycopg import AsyncConnection

from orbit.journal.wake import WakeHub
from orbit.model.limits import RECOVERY_DELAY_SECONDS
from orbit.server.check_thread import check_thread
from orbit.server.metrics import Metrics
from orbit.server.readiness import UNREACHABLE, Readiness
from orbit.store.calls import call
from orbit.store.database import READ_ONLY, Database
from orbit.store.migrations import schema_faults
from orbit.subscriptions.deliveries import Deliveries
from orbit.subscriptions.service import Subscriptions
from orbit.tasks.fence import CommitMode, session_dsn
from orbit.tasks.service import Tasks
from seapost.internal import is_read_only

POOL_SIZE_DEFAULT: Final = 8
READINESS_PART: Final = "server-readiness"


@dataclass(slots=True)
class Services:
    """The services of one process.

    Attributes:
        stopping: shutdown has begun; new requests and connections are rejected.
    """

    database: Database
    tasks: Tasks
    subscriptions: Subscriptions
    deliveries: Deliveries
    wakes: WakeHub
    readiness: Readiness
    stopping: bool = False
    metrics_names: bool = False
    metrics: Metrics = field(init=False)

    def __post_init__(self) -> None:
        self.metrics = Metrics(self.database, names=self.metrics_names)


@asynccontextmanager
async def open_services(
    dsn: str,
    *,
    pool_size: int = POOL_SIZE_DEFAULT,
    role: str | None = None,
    commit_mode: CommitMode = CommitMode.PLAIN,
    metrics_names: bool = False,
    recovery_delay_seconds: float = RECOVERY_DELAY_SECONDS,
) -> AsyncGenerator[Services]:
    """Open the services on one database, which need not be reachable or migrated yet (OPS-05).

    Args:
        dsn: connection string; the sessions have the application name `orbit-server` (OPS-03).
        pool_size: maximum connections.
        role: role to set on each session, if the login role is only a member of it.
        commit_mode: whether each result is flushed separately or several share a flush.
        metrics_names: label metrics with names instead of IDs.
        recovery_delay_seconds: how long the server must have been ready before it recovers attempts.
    """
    wakes = WakeHub()
    async with (
        Database(session_dsn(dsn, commit_mode), size_max=pool_size, role=role) as database,
        # It has its own connection, because a full pool must not fail readiness.
        check_thread(Database(dsn, part=READINESS_PART, size_max=1, role=role), _reasons) as check_database,
    ):

        async def check() -> tuple[str, ...]:
            return await check_database() or ((UNREACHABLE,) if database.unreachable else ())

        readiness = Readiness(check)
        try:
            yield Services(
                database=database,
                tasks=Tasks(database, wakes, commit_mode, lambda: readiness.has_lasted(recovery_delay_seconds)),
                subscriptions=Subscriptions(database, wakes),
                deliveries=Deliveries(database),
                wakes=wakes,
                readiness=readiness,
                metrics_names=metrics_names,
            )
        finally:
            await readiness.close()


async def _reasons(connection: AsyncConnection[Any]) -> tuple[str, ...]:
    """Why this database cannot be served."""
    faults = await schema_faults(connection)
    if is_read_only(connection):
        return (*faults, READ_ONLY)
    return faults or tuple(str(row[0]) for row in await call(connection, "select * from orbit.readiness_v1()"))
