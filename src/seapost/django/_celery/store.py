"""Appends Celery's messages without waiting for Django's pool.

The caller holds one of Celery's ten producers, and perhaps the event loop. The requests that have the pool's
connections may need either before they return them. Such a caller has no transaction, so the process's one storing
thread appends for it, on a connection outside the pool.
"""
# pyright: basic
# Django has no types of its own.

from __future__ import annotations

import os
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Final

from django.db import OperationalError, connections

from seapost.adapters._django.routing import project_alias
from seapost.adapters.django import _append_anywhere
from seapost.contracts.envelope import PreparedEvent
from seapost.database.slots import is_limit_reached
from seapost.django._queues.entries import is_testing
from seapost.django._queues.outages import reconnecting
from seapost.telemetry.forwarding import is_in_loop

_CONNECT_SECONDS: Final = 5
_SETTINGS: Final = {"AUTOCOMMIT": True, "CONN_HEALTH_CHECKS": False, "CONN_MAX_AGE": 60}
"""`reconnecting` replaces a dead connection. One that a firewall has silently dropped would hang, hence the age."""
_threads: Final[dict[int, ThreadPoolExecutor]] = {}
"""By process ID, because a forked child inherits no thread."""


def store(events: Sequence[PreparedEvent], *, waits: bool) -> None:
    """Append the events. They keep their IDs, so a commit whose answer was lost stores nothing twice."""
    reconnecting(partial(_append, events, project_alias()), waits=waits)


def _append(events: Sequence[PreparedEvent], alias: str) -> None:
    own, is_async = connections[alias], is_in_loop()
    needs_pool = own.connection is None and not own.in_atomic_block and own.settings_dict["OPTIONS"].get("pool")
    if is_async or (needs_pool and own.settings_dict["AUTOCOMMIT"]):
        thread = _threads.get(os.getpid()) or _threads.setdefault(os.getpid(), ThreadPoolExecutor(1, "seapost-delay"))
        try:
            return thread.submit(_append_outside_pool, events, alias).result()
        except (OperationalError, RuntimeError) as error:  # the second once Python has begun to exit
            if is_async or (isinstance(error, OperationalError) and not is_limit_reached(error)):
                raise
    return _append_anywhere(events, alias)


def _append_outside_pool(events: Sequence[PreparedEvent], alias: str) -> None:
    own, given = connections[alias], connections.settings[alias]  # pyright: ignore[reportIndexIssue]
    options = {"connect_timeout": _CONNECT_SECONDS} | given["OPTIONS"] | {"pool": None}
    own.settings_dict = given | _SETTINGS | {"OPTIONS": options}
    own.close_if_unusable_or_obsolete()
    try:
        reconnecting(partial(_append_anywhere, events, alias), waits=False)
    finally:
        own.queries_log.clear()
        if is_testing():  # the runner could not drop its database
            connections.close_all()
