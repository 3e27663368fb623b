"""Keeps one failing work item from delaying the rest of its batch."""

from __future__ import annotations

from typing import TYPE_CHECKING, TypeVar

import psycopg

from oceanway.reads.errors import OwnerUnreadable
from seapost.telemetry.logging import get_logger

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

ItemT = TypeVar("ItemT")
ResultT = TypeVar("ResultT")

_log = get_logger("oceanway.works.isolation")


def isolated(
    items: Sequence[ItemT],
    process: Callable[[Sequence[ItemT]], Sequence[ResultT]],
    postpone: Callable[[ItemT, str], ResultT],
) -> list[ResultT]:
    """Process a batch; if that raises, process its halves, and postpone the items that fail alone.

    `process` must be safe to repeat. `postpone` receives a reason code. A lost database is raised: no item caused it.
    """
    if not items:
        return []
    try:
        return list(process(items))
    except Exception as error:
        if is_connection_lost(error):
            raise
        if len(items) == 1:
            _log.error("work_item_failed", exc_info=error)
            return [
                postpone(items[0], "owner_unreadable" if isinstance(error, OwnerUnreadable) else "processing_failed")
            ]
    half = len(items) // 2
    return isolated(items[:half], process, postpone) + isolated(items[half:], process, postpone)


def isolating(prepare: Callable[[Sequence[ItemT]], Sequence[object]]) -> Callable[[Sequence[ItemT]], list[object]]:
    """Wrap a consumer's `prepare`, so that a read which fails for one event retries only that event."""

    def split(items: Sequence[ItemT]) -> list[object]:
        try:
            return list(prepare(items))
        except OwnerUnreadable as error:
            if error.is_outage or len(items) == 1:
                return [error] * len(items)
        half = len(items) // 2
        return split(items[:half]) + split(items[half:])

    return split


def is_connection_lost(error: Exception) -> bool:
    """Whether the database is unreachable, shutting down or read-only, as opposed to refusing one statement."""
    if isinstance(error, psycopg.errors.ReadOnlySqlTransaction):
        return True
    return isinstance(error, psycopg.OperationalError) and (error.sqlstate or "08").startswith(("08", "57P"))
