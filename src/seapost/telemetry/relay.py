"""Calls the application's log handlers in a thread, in order, because one of them may send mail."""

import atexit
import os
from collections.abc import Callable
from contextlib import suppress
from contextvars import Context, copy_context
from functools import partial
from queue import Empty, SimpleQueue
from threading import Event, Lock, Thread
from time import monotonic
from typing import Final

from seapost.model.jobs import CLEAN_UPS, JOB_ONLY, Occasion

RECORDS_MAX: Final = 1_000
WAIT_SECONDS_MAX: Final = 0.25
WAIT_SHARE: Final = 0.01
FLUSH_SECONDS_MAX: Final = 3.0


class RecordRelay:
    """A bounded queue. Callers wait for a hundredth of their time at most, so quick handlers see a record at once."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        """Start empty, as a forked child must."""
        self._queue = SimpleQueue[tuple[Callable[[], object], Callable[[], object], Event]]()
        self._started = Lock()
        self._last: Event | None = None
        self._credit_seconds, self._credit_at = WAIT_SECONDS_MAX, monotonic()

    def submit(self, log: Callable[[], object], on_lost: Callable[[], object]) -> None:
        """Call `log` with the caller's context variables, or else `on_lost`."""
        if self._started.acquire(blocking=False):
            try:
                Thread(target=self._serve, name="seapost-log-handlers", daemon=True).start()
            except RuntimeError:  # the next record tries again
                self._started.release()
        if self._queue.qsize() >= RECORDS_MAX:
            on_lost()
            return
        self._last = done = Event()
        self._queue.put((partial(_outside_job().run, log), on_lost, done))
        now = monotonic()
        credit = min(self._credit_seconds + WAIT_SHARE * (now - self._credit_at), WAIT_SECONDS_MAX)
        done.wait(credit)
        self._credit_seconds, self._credit_at = credit - (monotonic() - now), now

    def flush(self, seconds: float = FLUSH_SECONDS_MAX) -> None:
        """Wait for the queued records, and give up those that are left after `seconds`."""
        last, self._last = self._last, None
        if last is not None and not last.wait(seconds):
            with suppress(Empty):
                while True:
                    self._queue.get_nowait()[1]()

    def _serve(self) -> None:
        while True:
            log, _, done = self._queue.get()
            log()
            # A handler may write to the database, and an error tracker calls `repr` on the variables of a job.
            for clean_up in CLEAN_UPS if self._queue.empty() else ():
                with suppress(Exception):
                    clean_up(Occasion.THREAD_END)
            done.set()
            del log  # an attached exception holds the variables of its job


def _outside_job() -> Context:
    """The caller's context variables, except those that would take a log handler's writes for the job's."""
    context = Context()
    for variable, value in copy_context().items():
        if not variable.name.startswith(JOB_ONLY):
            context.run(variable.set, value)
    return context


RELAY: Final = RecordRelay()
atexit.register(RELAY.flush)
if hasattr(os, "fork"):
    os.register_at_fork(after_in_child=RELAY.reset)
