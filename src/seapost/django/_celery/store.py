"""Appends Celery's messages without opening Django's connection, as Celery alone would not.

A forked child would inherit that connection. And with a pool, the caller holds one of Celery's ten producers, and
perhaps the event loop, which the requests that have the pool's connections may need before they return them. A caller
without a connection has no transaction, so it uses the one lasting connection of its process.
"""
# pyright: basic
# Django has no types of its own.

from __future__ import annotations

import os
import threading
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context
from functools import partial
from time import monotonic
from typing import Any, Final

from django.db import OperationalError, connections

from seapost.adapters._django.routing import project_alias
from seapost.adapters.django import _append_anywhere
from seapost.contracts.envelope import PreparedEvent
from seapost.database.forks import IN_JOB
from seapost.database.slots import is_limit_reached
from seapost.django._queues.entries import is_testing
from seapost.django._queues.outages import reconnecting
from seapost.telemetry.forwarding import is_in_loop

AGE_SECONDS_MAX: Final = 60
"""`reconnecting` replaces a dead connection. One that a firewall has silently dropped would hang, hence the age."""
_CONNECT_SECONDS: Final = 5
_SETTINGS: Final = {"AUTOCOMMIT": True, "CONN_HEALTH_CHECKS": False}


class _LastingConnection:
    """One of Django's connection wrappers, outside the pool. `connections` has it only during an append."""

    def __init__(self) -> None:
        self.thread = ThreadPoolExecutor(1, "seapost-delay")  # only async code starts it
        self._lock = threading.Lock()  # looked up now, because gevent may patch it after the import
        self._wrapper: Any = None
        self._address: list[str] = []
        self._expires_at = 0.0

    def append(self, events: Sequence[PreparedEvent], own: Any) -> None:  # noqa: ANN401 - the caller's wrapper
        address = [own.settings_dict[one] for one in ("HOST", "PORT", "NAME")]  # a script may switch databases
        with self._lock:
            if monotonic() > self._expires_at or address != self._address:
                self._replace(own)
                self._address, self._expires_at = address, monotonic() + AGE_SECONDS_MAX
            connections[own.alias] = self._wrapper
            try:
                reconnecting(partial(_append_anywhere, events, own.alias), waits=False)
            finally:
                connections[own.alias] = own
                if is_testing():  # the runner could not drop its database
                    self._wrapper.close()

    def _replace(self, own: Any) -> None:  # noqa: ANN401 - as above
        """The project's backend then logs in again. The query log goes with the old wrapper."""
        if self._wrapper is not None:
            self._wrapper.close()
        options = {"connect_timeout": _CONNECT_SECONDS} | own.settings_dict["OPTIONS"] | {"pool": None}
        self._wrapper = type(own)(own.settings_dict | _SETTINGS | {"OPTIONS": options}, own.alias)
        self._wrapper.inc_thread_sharing()


_lasting: Final[dict[int, _LastingConnection]] = {}
"""By process ID, so that a child neither uses nor closes its parent's, even if its server runs no hook of a fork."""


def store(events: Sequence[PreparedEvent], *, waits: bool) -> None:
    """Append the events. They keep their IDs, so a commit whose answer was lost stores nothing twice."""
    reconnecting(partial(_append, events, project_alias()), waits=waits)


def _append(events: Sequence[PreparedEvent], alias: str) -> None:
    own = connections[alias]
    lasting = _lasting.get(os.getpid()) or _lasting.setdefault(os.getpid(), _LastingConnection())
    if is_in_loop():
        return lasting.thread.submit(copy_context().run, lasting.append, events, own).result()
    has_pool = own.settings_dict["OPTIONS"].get("pool")
    is_closed = own.connection is None and not own.in_atomic_block and own.settings_dict["AUTOCOMMIT"]
    if is_closed and (has_pool or not IN_JOB.get()):  # Seapost's worker lends connections, and separates its children
        try:
            return lasting.append(events, own)
        except OperationalError as error:
            if not (has_pool and is_limit_reached(error)):
                raise
    return _append_anywhere(events, alias)
