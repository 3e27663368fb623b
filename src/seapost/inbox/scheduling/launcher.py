"""Starts handler transactions on the pool or adapter that an inbox uses."""

from __future__ import annotations

import asyncio
import math
from collections.abc import Sequence
from functools import partial

from seapost.database.pool import AsyncPool, SyncPool
from seapost.inbox.batch_transaction import BatchTransaction
from seapost.inbox.deciding import TRANSACTION_EVENTS_MAX, DecidingInbox
from seapost.inbox.deciding_transaction import DecidingTransaction
from seapost.inbox.drivers import CONCURRENCY, Transactions
from seapost.inbox.examine import Accepted
from seapost.inbox.guard import DatabaseTraits
from seapost.inbox.handler import Handler
from seapost.inbox.inbox import Inbox
from seapost.inbox.link import open_transaction, open_transaction_async
from seapost.inbox.scheduling.pacing import (
    DECIDING_TRANSACTION_SECONDS,
    EVENTS_MAX,
    TRANSACTION_SECONDS,
    BatchPace,
    Pace,
)
from seapost.inbox.scheduling.workers import Ended, Workers, error_of
from seapost.inbox.transaction import HandlerTransaction, Open


class Launcher:
    """Hides from the scheduler which driver and which kind of inbox it serves.

    Attributes:
        concurrency: most transactions at a time.
    """

    def __init__(self, inbox: Inbox, pool: AsyncPool, sync_pool: SyncPool | None, concurrency: int | None) -> None:
        self.workers = Workers(inbox)
        self._inbox = inbox
        self._traits = DatabaseTraits()
        self._probe: Ended | None = None
        self._opens: dict[bool, Open]  # by whether the handlers are asynchronous
        adapter = inbox.transactions
        if adapter is None:
            self._opens = {}
            if sync_pool is not None:  # a round reads after it locks, which needs read committed
                is_plain = not isinstance(inbox, DecidingInbox)
                self._opens[False] = partial(
                    open_transaction, sync_pool, inherit_isolation=is_plain, is_guarded=is_plain
                )
            self._opens[True] = partial(open_transaction_async, pool, is_guarded=True)
            self.concurrency = concurrency or (sync_pool or pool).max_size
        elif isinstance(adapter, Transactions):
            self._opens = {False: adapter.open}
            self.concurrency = min(adapter.threads, concurrency or adapter.threads)
        else:
            self._opens = {True: adapter.open}
            self.concurrency = concurrency or CONCURRENCY
        self._kind, self._seconds, self._events_max = (
            (DecidingTransaction, DECIDING_TRANSACTION_SECONDS, TRANSACTION_EVENTS_MAX)
            if isinstance(inbox, DecidingInbox)
            else (HandlerTransaction, TRANSACTION_SECONDS, EVENTS_MAX)
        )

    def new_pace(self, handler: Handler) -> Pace:
        """The pace of a handler that has not run yet."""
        if handler.batch_max is not None:
            return BatchPace(1 if self._inbox.transaction_per_event else handler.batch_max)
        pace = Pace(self._seconds, 1 if self._inbox.transaction_per_event else self._events_max)
        if self._kind is DecidingTransaction:
            pace.seconds = 0.0  # its slow work is in `prepare`, which wants whole batches from the start
        return pace

    def start(
        self, items: Sequence[Accepted], *, budget_seconds: float, deadline: float, is_marked_idle: bool = False
    ) -> tuple[HandlerTransaction, Ended]:
        """Start a transaction for these events."""
        is_async = items[0].handler.is_async if items else next(iter(self._opens))
        kind = BatchTransaction if items and items[0].handler.batch_max else self._kind
        transaction = kind(self._inbox, items, self._traits, seconds=2 * budget_seconds, deadline=deadline)
        transaction.is_marked_idle = is_marked_idle
        return transaction, self.workers.start(partial(transaction.run, self._opens[is_async]), is_async=is_async)

    async def probe(self) -> None:
        """Raise unless an empty transaction succeeds; concurrent callers share one."""
        if self._probe is None or self._probe.done():
            _, self._probe = self.start([], budget_seconds=math.inf, deadline=math.inf)
        probe = self._probe
        await asyncio.wait([probe])
        if isinstance(error := error_of(probe), Exception):
            raise error

    async def aclose(self) -> None:
        """Stop the workers."""
        if self._probe is not None:
            self.workers.abandon(self._probe, None)
        await self.workers.aclose()
