"""Calls the application's log handlers and Sentry in a thread, so that a slow one delays no heartbeat or task."""

import logging
import os
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from contextvars import copy_context
from threading import Semaphore
from time import monotonic
from typing import Final

RECORDS_MAX: Final = 1_000
WAIT_SECONDS_MAX: Final = 0.25
WAIT_SHARE: Final = 0.01


class LogRelay(logging.Filter):
    """Takes over a logger's records. Callers wait a hundredth of their time at most; the exit waits for all records."""

    def __init__(self) -> None:
        super().__init__()
        self._reset()
        if hasattr(os, "fork"):
            os.register_at_fork(after_in_child=self._reset)

    def _reset(self) -> None:
        self._thread, self._slots = ThreadPoolExecutor(1, "orbit-log"), Semaphore(RECORDS_MAX)
        self._credit_seconds, self._credit_at = WAIT_SECONDS_MAX, monotonic()

    def submit(self, function: Callable[[], object]) -> None:
        """Call a function after the queued records, without waiting. It is dropped if it does not fit."""
        if self._slots.acquire(blocking=False):
            with suppress(RuntimeError):  # the interpreter is exiting
                self._thread.submit(copy_context().run, function).add_done_callback(lambda _: self._slots.release())

    def flush(self) -> None:
        """Wait for the queued records."""
        with suppress(RuntimeError):  # the interpreter is exiting
            self._thread.submit(lambda: None).result()

    def filter(self, record: logging.LogRecord) -> bool:
        """Queue a new record, and let it pass when it comes back. One that does not fit goes to standard error."""
        if vars(record).pop("orbit_queued", False):
            return True
        if not self._slots.acquire(blocking=False):
            logging.StreamHandler().handle(record)
            return False
        vars(record)["orbit_queued"], now = True, monotonic()
        try:
            handled = self._thread.submit(copy_context().run, logging.getLogger(record.name).handle, record)
        except RuntimeError:  # the interpreter is exiting
            return True
        handled.add_done_callback(lambda _: self._slots.release())
        credit = min(self._credit_seconds + WAIT_SHARE * (now - self._credit_at), WAIT_SECONDS_MAX)
        wait([handled], credit)
        self._credit_seconds, self._credit_at = credit - (monotonic() - now), now
        return False


RELAY: Final = LogRelay()
