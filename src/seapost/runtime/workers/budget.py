"""Counts the connections that a process can open, and fits them into `connections_max` (F79)."""

import math
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

import psycopg

from seapost.database.pool import AsyncPool
from seapost.inbox.drivers import CONCURRENCY, Transactions
from seapost.inbox.effects.permits import KEEPING_CONCURRENCY_MAX
from seapost.inbox.handlers.selecting import SelectingInbox, functions_of, transactions_of
from seapost.inbox.inbox import Inbox
from seapost.model.errors import InvalidSetting
from seapost.runtime.settings import DatabaseSettings, Settings
from seapost.tasks.inbox import TaskQueue
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger

INBOX_POOL_SIZE_MIN: Final = 2
MAINTENANCE_CONNECTIONS: Final = 2
_LIMIT: Final = """
select least(case when not r.rolsuper then least(nullif(r.rolconnlimit, -1), nullif(d.datconnlimit, -1)) end,
    current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int)
from pg_catalog.pg_roles as r, pg_catalog.pg_database as d
where r.rolname = session_user and d.datname = current_database()"""


def inbox_pool_size(inboxes: Sequence[Inbox], database: DatabaseSettings) -> int:
    """Each inbox's part of `consumer.pool_size`."""
    size = database.pool_size or CONCURRENCY
    return max(INBOX_POOL_SIZE_MIN, size // len(inboxes)) if len(inboxes) > 1 else size


def has_async_handlers(inbox: Inbox) -> bool:
    """Whether handlers run on the inbox's own asynchronous pool, which otherwise serves only short statements."""
    return inbox.transactions is None and any(one.is_async and one.effect is None for one in functions_of(inbox))


class Budget:
    """The connections of a process with these inboxes, further `pools` of these sizes, and `single` connections.

    Attributes:
        share: the size to which each pool is cut; None if all fit. Inboxes then share one pool, of half that size, for
            their short statements.
        total: the most connections at a time.
        is_limited: whether `connections_max` is set.
    """

    def __init__(
        self, settings: Settings, inboxes: Sequence[Inbox], pools: Sequence[int] = (), single: int = 0
    ) -> None:
        size, sizes = inbox_pool_size(inboxes, settings.consumer), [*pools]
        self._tasks: dict[str, int] = {}  # by queue, where each running task holds a connection
        for inbox in inboxes:
            sizes += (own := _job_pools(inbox, size, is_explicit=bool(settings.consumer.pool_size)))
            if isinstance(inbox, SelectingInbox):
                self._tasks[inbox.destination] = max(transactions_of(inbox, min(own, default=0)), _children(inbox))
            elif isinstance(inbox, TaskQueue) and isinstance(adapter := inbox.transactions, Transactions):
                holds = inbox.transaction_per_event or adapter.threads <= KEEPING_CONCURRENCY_MAX
                self._tasks[inbox.destination] = min([adapter.threads, *own]) if holds else 0
        projections = [one.projection.name for one in inboxes if one.projection]
        single += len(projections) > len({*projections})
        if settings.maintenance.delete_after_days or settings.maintenance.archive_to:
            single += MAINTENANCE_CONNECTIONS
        self.share: int | None = None
        self.total = single + sum(sizes) + bool(inboxes) + size * sum(not has_async_handlers(one) for one in inboxes)
        most = settings.database.connections_max or settings.consumer.connections_max or math.inf
        self.is_limited = most < math.inf
        for share in range(max([size, *sizes]), 0, -1):
            if self.total > most:
                self.share = share
                self.total = single + sum(min(one, share) for one in sizes) + bool(inboxes) * math.ceil(share / 2)
        if self.total > most:
            raise InvalidSetting(
                f"database.connections_max: must be at least {self.total} for this worker, not {most}."
            )

    def cut(self, size: int) -> int:
        """The size of a pool that would otherwise have `size`."""
        return min(size, self.share or size)

    async def warn(self, pool: AsyncPool) -> None:
        """Log each queue that runs fewer tasks, and if this process alone could use up its login's connections."""
        for destination, tasks in self._tasks.items():
            if (cut := self.cut(tasks)) < tasks:
                advice = (
                    f"Under database.connections_max, this queue runs {cut} instead of {tasks} tasks at once, if they "
                    "use the database. Raise that setting, or set the queue's CONCURRENCY to match."
                )
                log = get_logger("seapost.database")
                log.warning(LogEvent.CONNECTIONS_SCARCE, destination=destination, limit=cut, advice=advice)
        with suppress(psycopg.Error):
            async with pool.connection(timeout=5) as connection:
                [(limit,)] = await (await connection.execute(_LIMIT)).fetchall()
            if self.total >= limit and not getattr(connection, "is_pooled", False):  # a pooler has its own limit
                advice = (
                    f"This worker can open {self.total} connections, and its login may have {limit} in all. Set "
                    "database.connections_max (SEAPOST_DATABASE_CONNECTIONS_MAX) to one worker's part, such as "
                    f"{2 * limit // 5} for each of two, so that the application can still connect."
                )
                get_logger("seapost.database").warning(LogEvent.CONNECTIONS_SCARCE, advice=advice)


def _job_pools(inbox: Inbox, size: int, *, is_explicit: bool) -> list[int]:
    """The sizes of the pools on which the inbox's functions run."""
    adapter, handlers = inbox.transactions, functions_of(inbox)
    threads = adapter.threads if isinstance(adapter, Transactions) else CONCURRENCY
    size = size if adapter is None or is_explicit else threads
    permits = None if adapter is None else adapter.effect_permits
    is_lending = permits is not None and any(one.effect or one.prepare for one in handlers)
    pools = [size] * len({one.is_async for one in handlers if one.effect is None}) + [threads] * is_lending
    return pools + [_children(inbox)] * (_children(inbox) > 0 and not is_lending)  # or they share those permits


def _children(inbox: Inbox) -> int:
    """How many children may run the inbox's jobs. Each counts as one connection."""
    return inbox.spawning.permits.size if isinstance(inbox, TaskQueue) and inbox.spawning.is_needed() else 0
