"""Does after each handler, effect, lookup and tick what Django does between requests."""
# pyright: basic
# Django has no types of its own.

from __future__ import annotations

import asyncio
from threading import local
from typing import Any, Final

from asgiref.sync import SyncToAsync
from django.conf import settings
from django.db import connections

_thread: Final = local()


def keep_connections() -> None:
    """Let this thread keep its working connections between calls, whatever `CONN_MAX_AGE` is."""
    _thread.is_keeping = True


def between_calls(has_failed: bool, is_thread_ending: bool) -> None:  # noqa: FBT001 - a callback
    """Empty the query log, and close the connections that are broken, too old or about to lose their thread."""
    if is_thread_ending:
        connections.close_all()
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        _clean(is_keeping=getattr(_thread, "is_keeping", False))
    else:  # the async ORM queries in one shared thread, where another task may have a cursor open
        if has_failed or settings.DEBUG:
            SyncToAsync.single_thread_executor.submit(_clean, is_keeping=True)


def _clean(*, is_keeping: bool) -> None:
    for connection in connections.all(initialized_only=True):
        if connection.in_atomic_block:  # the thread of a rolled-back test
            continue
        connection.queries_log.clear()
        if is_keeping:
            close_if_broken(connection)
        else:
            connection.close_if_unusable_or_obsolete()


def close_if_broken(connection: Any) -> None:  # noqa: ANN401 - Django's connection wrapper
    """Also returns a connection to Django's own pool, which may be smaller than the number of threads."""
    if connection.connection is None:
        return
    if getattr(connection.connection, "closed", False) or connection.settings_dict["OPTIONS"].get("pool"):
        connection.close()
    elif connection.errors_occurred or not connection.get_autocommit():
        connection.close_if_unusable_or_obsolete()
