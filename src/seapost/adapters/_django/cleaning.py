"""Does after each handler, effect, lookup and tick what Django does between requests."""
# pyright: basic
# Django has no types of its own.

from __future__ import annotations

import asyncio
from collections.abc import Generator
from contextlib import contextmanager
from threading import local
from time import monotonic
from typing import Any, Final

from asgiref.sync import SyncToAsync
from django.conf import settings
from django.db import connections
from psycopg_pool import ConnectionPool

from seapost.database.forks import IN_CHILD
from seapost.inbox.link import Link
from seapost.inbox.permits import Caller

SHARED_SECONDS: Final = 1.0

_thread: Final = local()


def keep_connections() -> None:
    """Let this thread keep its working connections between calls, whatever `CONN_MAX_AGE` is."""
    _thread.is_keeping = True


def between_calls(has_failed: bool, is_thread_ending: bool) -> None:  # noqa: FBT001 - a callback
    """Forget the tenant and query log, and close the connections that are broken, too old or lose their thread."""
    if is_thread_ending:
        connections.close_all()
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        _clean(is_keeping=getattr(_thread, "is_keeping", False))
    # Even a plain function reaches this thread, through `asyncio.run`, and it may have caught the error.
    if has_failed or settings.DEBUG or monotonic() >= getattr(_thread, "shared_due_at", 0):
        _thread.shared_due_at = monotonic() + SHARED_SECONDS
        SyncToAsync.single_thread_executor.submit(_clean_shared)


def _clean_shared() -> None:
    """The async ORM queries in one thread, where another job may have a cursor open on a working connection."""
    for connection in connections.all(initialized_only=True):
        connection.queries_log.clear()
        if connection.connection is not None and connection.errors_occurred and not connection.in_atomic_block:
            connection.errors_occurred = False
            if not connection.is_usable():
                connection.close()


def has_tenant(connection: object) -> bool:
    """Whether the wrapper remembers a schema, as that of django-tenants does."""
    return hasattr(connection, "set_schema_to_public")


def _clean(*, is_keeping: bool) -> None:
    for connection in connections.all(initialized_only=True):
        if connection.in_atomic_block:  # the thread of a rolled-back test
            continue
        connection.queries_log.clear()
        if has_tenant(connection):
            connection.set_schema_to_public()
        if is_keeping:
            close_if_broken(connection)
        else:
            connection.close_if_unusable_or_obsolete()


def _after_fork() -> None:
    """Let a job's child open connections of its own."""
    for alias in connections if settings.configured else ():
        connections.settings[alias]["OPTIONS"].pop("pool", None)  # pyright: ignore[reportIndexIssue]
    for connection in connections.all(initialized_only=True) if settings.configured else ():
        if connection.vendor == "postgresql":
            connection.connection, connection.in_atomic_block = None, False
            type(connection).close(connection)


IN_CHILD.append(_after_fork)


@contextmanager
def timing_out(connection: Any, link: Link, others: Caller) -> Generator[None]:  # noqa: ANN401 - Django's
    """Surround handlers, inside `atomic`. After a timeout, their `others` connections may go to the next call."""

    async def evict() -> None:
        others.timed_out_at = monotonic()

    link.evict = evict
    try:
        yield
    finally:
        if link.is_interrupted:
            connection.close()  # or `atomic` would open another, which no limit counts


def close_if_broken(connection: Any) -> None:  # noqa: ANN401 - Django's connection wrapper
    """Also returns one that is from Django's own pool, which may be smaller than the number of threads."""
    if connection.connection is None:
        return
    is_pooled = isinstance(getattr(connection.connection, "_pool", None), ConnectionPool)
    if is_pooled or getattr(connection.connection, "closed", False):
        connection.close()
    elif connection.errors_occurred or not connection.get_autocommit():
        connection.close_if_unusable_or_obsolete()
