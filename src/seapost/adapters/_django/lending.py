"""Lends a few connections to the many threads that run effects and `prepare` functions.

Django keeps a connection for each thread, also while that thread calls another service. Here a thread holds one only
while it has an open cursor or transaction, or has changed the session's state.
"""
# pyright: basic
# Django has no types of its own.

from __future__ import annotations

import os
import time
from collections import OrderedDict, defaultdict
from collections.abc import Callable, Generator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from threading import get_ident
from typing import Any

from django.db import connections
from psycopg.pq import TransactionStatus

from seapost.database.slots import is_limit_reached
from seapost.database.statement_monitor import StatementMonitor
from seapost.inbox.permits import CALLER, LOOK_SECONDS, Caller, Permits


class Lender:
    """Only threads with a permit hold connections, so each database gets at most that many.

    Attributes:
        free: the connections that no thread holds, by alias and by the call that has set them up; the oldest first.
    """

    def __init__(self, size: int) -> None:
        self.permits = Permits(size)
        self.free: defaultdict[str, OrderedDict[_Borrower, Any]] = defaultdict(OrderedDict)

    @contextmanager
    def lending(self) -> Generator[None]:
        """Let the PostgreSQL connections of this thread borrow during the block."""
        holders: set[_Borrower] = set()
        caller = CALLER.get(None) or Caller()
        with ExitStack() as stack:
            for wrapper in connections.all():
                if wrapper.vendor == "postgresql":
                    stack.enter_context(_Borrower(self, wrapper, holders, caller).installed())
            yield

    def close_free(self) -> None:
        """Close the connections that no thread holds."""
        for free in list(self.free.values()):
            with suppress(KeyError):
                while True:
                    free.popitem()[1].close()


class _Borrower:
    """One of Django's connection wrappers during one call.

    Args:
        holders: the thread's borrowers that have a connection. They share one permit, so they cannot deadlock.
    """

    def __init__(self, lender: Lender, wrapper: Any, holders: set[_Borrower], caller: Caller) -> None:  # noqa: ANN401 - Django's
        self._lender = lender
        self._wrapper = wrapper
        self._holders, self._caller, self._process = holders, caller, os.getpid()
        self._free = lender.free[wrapper.alias]
        self._thread = get_ident()
        self._cursors: set[object] = set()
        self._monitor = StatementMonitor()
        self._observing = ExitStack()
        self._is_connecting = False

    @contextmanager
    def installed(self) -> Generator[None]:
        """Intercept the methods of this one wrapper."""
        hooks = {
            "connect": self._connect,
            "get_new_connection": self._reuse,
            "make_cursor": self._track,
            "make_debug_cursor": self._track,
            "set_autocommit": self._then_release,
            "close": self._close,
        }
        for name, hook in hooks.items():
            setattr(self._wrapper, name, partial(self._intercept, hook, getattr(self._wrapper, name)))
        try:
            yield
        finally:
            for name in hooks:
                delattr(self._wrapper, name)
            self._release()
            if self in self._holders:
                self._discard()

    def _intercept(
        self, hook: Callable[..., object], method: Callable[..., object], *args: Any, **kwargs: Any
    ) -> object:
        """A forked child borrows nothing."""
        return hook(method, *args, **kwargs) if os.getpid() == self._process else method(*args, **kwargs)

    def _connect(self, connect: Callable[[], None]) -> None:
        """Take back this call's connection as it left it. Any other is set up again, because that can vary by call."""
        if not self._holders:
            self._lender.permits.acquire(self._caller)
        self._holders.add(self)
        self._is_connecting = True
        try:
            if (own := self._free.pop(self, None)) is None:
                connect()
            else:
                self._wrapper.connection = own
        except BaseException:
            self._discard()
            raise
        finally:
            self._is_connecting = False
        self._observing.close()
        self._monitor = StatementMonitor()
        self._observing.enter_context(self._monitor.attached(self._wrapper.connection))

    def _reuse(self, open_new: Callable[..., object], *arguments: object) -> object:
        """Django then prepares the connection, as it does one from its own pool. At the server's limit, wait."""
        while True:
            with suppress(KeyError):
                return self._free.popitem(last=False)[1]  # the least likely to be wanted back
            try:
                return open_new(*arguments)
            except Exception as error:
                if not is_limit_reached(error):
                    raise
            with self._caller.waiting():
                time.sleep(LOOK_SECONDS)

    def _track(self, make: Callable[[object], Any], driver_cursor: object) -> object:
        cursor = make(driver_cursor)
        close, token = cursor.close, object()
        self._cursors.add(token)

        def close_and_release() -> None:
            try:
                close()
            finally:
                self._cursors.discard(token)
                self._release()

        cursor.close = close_and_release
        return cursor

    def _close(self, close: Callable[[], None]) -> None:
        self._observing.close()  # Django's pool may hand the connection to another thread
        self._then_release(close)

    def _then_release(self, method: Callable[..., None], *arguments: object, **options: object) -> None:
        try:
            method(*arguments, **options)
        finally:
            self._release()

    def _release(self) -> None:
        """Give the connection back if nothing of this thread remains on it."""
        # The garbage collector can close a forgotten cursor in any thread.
        if self._is_connecting or self not in self._holders or get_ident() != self._thread:
            return
        wrapper, driver = self._wrapper, self._wrapper.connection
        if wrapper.in_atomic_block:
            return
        if driver is None or driver.closed:
            self._discard()
        elif not (self._cursors or self._monitor.discard or self._monitor.parameters) and wrapper.autocommit:
            if wrapper.settings_dict["OPTIONS"].get("pool") or wrapper.errors_occurred:
                self._discard()
            elif driver.info.transaction_status == TransactionStatus.IDLE:
                self._observing.close()
                wrapper.connection = None
                self._free[self] = driver
                self._leave()

    def _discard(self) -> None:
        """Close the connection, or return it to Django's own pool."""
        wrapper = self._wrapper
        self._observing.close()
        try:
            if wrapper.connection is not None and (self._monitor.discard or self._monitor.parameters):
                wrapper.connection.close()
            type(wrapper).close(wrapper)
        finally:
            self._leave()

    def _leave(self) -> None:
        self._cursors.clear()
        self._holders.remove(self)
        if not self._holders:
            self._lender.permits.release(self._caller)
