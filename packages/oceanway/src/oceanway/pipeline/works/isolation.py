"""Keeps one failing work item from delaying the rest of its batch."""

from collections.abc import Callable, Iterable, Sequence

import psycopg

from oceanway.pipeline.reads.errors import OwnerUnreadable


def is_connection_lost(error: Exception) -> bool:
    """Whether the database is unreachable, shutting down or read-only, as opposed to refusing one statement."""
    if isinstance(error, psycopg.errors.ReadOnlySqlTransaction):
        return True
    return isinstance(error, psycopg.OperationalError) and (error.sqlstate or "08").startswith(("08", "57P"))


def isolated[ItemT, ResultT](
    items: Sequence[ItemT],
    process: Callable[[Sequence[ItemT]], Iterable[ResultT]],
    on_failure: Callable[[ItemT, Exception], ResultT],
    *,
    is_fatal: Callable[[Exception], bool] = is_connection_lost,
) -> list[ResultT]:
    """Process a batch; if that raises, process its halves, and call `on_failure` for each item that fails alone.

    `process` must be safe to repeat. A fatal error is raised at once, because no single item caused it.
    """
    if not items:
        return []
    try:
        return list(process(items))
    except Exception as error:
        if is_fatal(error):
            raise
        if len(items) == 1:
            return [on_failure(items[0], error)]
    half = len(items) // 2
    halves = (items[:half], items[half:])
    return [result for part in halves for result in isolated(part, process, on_failure, is_fatal=is_fatal)]


def isolating[ItemT](
    prepare: Callable[[Sequence[ItemT]], Sequence[object]],
) -> Callable[[Sequence[ItemT]], list[object]]:
    """Wrap a consumer's `prepare`, so that a read which fails for one event retries only that event."""

    def process(items: Sequence[ItemT]) -> Sequence[object]:
        try:
            return prepare(items)
        except OwnerUnreadable as error:
            if not error.is_outage:
                raise
            return [error] * len(items)

    def is_fatal(error: Exception) -> bool:
        return not isinstance(error, OwnerUnreadable)

    return lambda items: isolated(items, process, lambda _, error: error, is_fatal=is_fatal)
