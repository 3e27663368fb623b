"""The connection that a process's callers of `delay` share if they cannot use Django's."""
# pyright: basic
# Django has no types of its own.

import os
import threading
from collections.abc import Callable
from contextlib import suppress
from math import inf
from time import monotonic
from typing import Any, Final

from django.db import Error, OperationalError, connections, transaction
from psycopg.errors import ConnectionTimeout, LockNotAvailable

from seapost.database.cancellation import abort_connection
from seapost.django._queues.entries import is_testing

IDLE_SECONDS: Final = 1.0
ANSWER_SECONDS: Final = 4.0
ANSWER_SECONDS_MAX: Final = 64.0
"""Each repetition of a call gets twice as long, so that a slow server can finish it."""
AGE_SECONDS_MAX: Final = 60
CONNECT_SECONDS: Final = 5
_TICK_SECONDS: Final = 0.1
_SETTINGS: Final = {"AUTOCOMMIT": True, "CONN_HEALTH_CHECKS": False}


class SpareConnection:
    """One of Django's connection wrappers, outside the pool. `connections` has it only during an append.

    While it is open, a thread closes it if it is idle, and cuts it if it gives no answer.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()  # looked up now, because gevent may patch it after the import
        self._closing, self._watcher = threading.Event(), threading.Thread()
        self._wrapper: Any = None
        self._address: list[str] = []
        self._expires_at = self._idle_at = self._timed_out_at = -inf
        self._cut_at, self._is_cut = inf, False

    def append(self, write: Callable[[str], None], own: Any) -> None:  # noqa: ANN401 - the caller's wrapper
        """Append outside any transaction, and repeat that until it succeeds or a new connection fails."""
        called_at, seconds = monotonic(), ANSWER_SECONDS
        with self._lock:
            if self._timed_out_at > called_at:  # or each waiting caller would add its own timeout
                raise OperationalError("connection timeout expired")
            is_lone = monotonic() > self._idle_at  # as at start-up, which must leave no thread or socket to a fork
            try:
                while not self._attempt(write, own, seconds):
                    seconds = min(2 * seconds, ANSWER_SECONDS_MAX)
            finally:
                connections[own.alias], self._idle_at, self._cut_at = own, monotonic() + IDLE_SECONDS, inf
                if is_lone or is_testing() or not self._watcher.is_alive():  # a test runner drops its database
                    self._close()

    def _attempt(self, write: Callable[[str], None], own: Any, seconds: float) -> bool:  # noqa: ANN401 - as above
        address = [own.settings_dict[one] for one in ("HOST", "PORT", "NAME")]  # a script may switch databases
        if monotonic() > self._expires_at or address != self._address:
            self._replace(own)
        connections[own.alias], self._address, self._cut_at = self._wrapper, address, monotonic() + seconds
        is_kept, is_repeated = self._wrapper.connection is not None, seconds > ANSWER_SECONDS
        try:
            if is_repeated:
                _append_with_lock_timeout(write, own.alias, seconds / 2)
            else:
                write(own.alias)
        except BaseException as error:  # after an interrupt too, the statement may still be running
            self._close()
            if isinstance(error.__cause__, ConnectionTimeout):
                self._timed_out_at = monotonic()
            is_locked = is_repeated and isinstance(error.__cause__, LockNotAvailable)
            if is_locked or ((is_kept or self._is_cut) and isinstance(error, Error)):
                return False
            raise
        return True

    def _replace(self, own: Any) -> None:  # noqa: ANN401 - as above
        """The project's backend then logs in again. The query log goes with the old wrapper."""
        self._close()
        options = {"connect_timeout": CONNECT_SECONDS} | own.settings_dict["OPTIONS"] | {"pool": None}
        self._wrapper = type(own)(own.settings_dict | _SETTINGS | {"OPTIONS": options}, own.alias)
        self._wrapper.inc_thread_sharing()
        self._expires_at, self._is_cut, self._closing = monotonic() + AGE_SECONDS_MAX, False, threading.Event()
        arguments = self._closing, os.getpid()
        self._watcher = threading.Thread(target=self._watch, args=arguments, name="seapost-spare", daemon=True)
        with suppress(RuntimeError):  # Python has begun to exit
            self._watcher.start()

    def _close(self) -> None:
        self._closing.set()
        if self._watcher.is_alive() and self._watcher is not threading.current_thread():
            self._watcher.join()
        wrapper, self._wrapper, self._expires_at = self._wrapper, None, -inf
        if wrapper is not None:
            wrapper.close()

    def _watch(self, closing: threading.Event, process: int) -> None:
        while not closing.wait(_TICK_SECONDS) and os.getpid() == process:  # gevent's threads survive a fork
            if self._lock.acquire(blocking=False):
                try:
                    if monotonic() > self._idle_at:
                        self._close()
                finally:
                    self._lock.release()
            elif monotonic() > self._cut_at and (driver := self._wrapper.connection) is not None:
                self._cut_at, self._is_cut = inf, True
                abort_connection(driver)


def _append_with_lock_timeout(write: Callable[[str], None], alias: str, seconds: float) -> None:
    """A session that is cut while it waits for a lock goes on waiting, so a long migration would pile them up."""
    with transaction.atomic(alias), connections[alias].cursor() as cursor:  # pyright: ignore[reportGeneralTypeIssues]
        cursor.execute(f"set local lock_timeout = {round(seconds * 1000)}")
        write(alias)
