"""Chooses where the transactions of an inbox get their connections. `Scheduler` asks once, when it is created.

An inbox with an *adapter* lets a library such as SQLAlchemy or Django open its transactions (`drivers.py`). A
synchronous adapter is a `Transactions`, and has a fixed number of threads. An inbox without an adapter uses Seapost's
own pools, one for synchronous handlers and one for `async def` handlers (`link.py`).

A `DecidingInbox`, whose handlers build their own receipts, never inherits the database's default isolation level. It
reads rows after it has waited for their locks, and only read committed shows it their latest state.
"""

from functools import partial

from seapost.database.pool import AsyncPool, SyncPool
from seapost.inbox.deciding.inbox import DecidingInbox
from seapost.inbox.drivers import CONCURRENCY, Transactions
from seapost.inbox.inbox import Inbox
from seapost.inbox.link import open_transaction, open_transaction_async
from seapost.inbox.transactions.transaction import Open


def connections_of(
    inbox: Inbox, pool: AsyncPool, sync_pool: SyncPool | None, concurrency: int | None
) -> tuple[dict[bool, Open], int]:
    """Return the functions that open a transaction, and the most transactions that may be open at once.

    The key of each function is True if it is for `async def` handlers.
    """
    adapter = inbox.transactions
    if isinstance(adapter, Transactions):
        return {False: adapter.open}, min(adapter.threads, concurrency or adapter.threads)
    if adapter is not None:
        return {True: adapter.open}, concurrency or CONCURRENCY
    opens: dict[bool, Open] = {}
    if sync_pool is not None:  # a `DecidingInbox` reads after it locks, which needs read committed
        is_ordinary = not isinstance(inbox, DecidingInbox)
        opens[False] = partial(open_transaction, sync_pool, inherit_isolation=is_ordinary, is_guarded=is_ordinary)
    opens[True] = partial(open_transaction_async, pool, is_guarded=True)
    return opens, concurrency or (sync_pool or pool).max_size
