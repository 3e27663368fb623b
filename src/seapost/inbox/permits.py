"""Limits how many effects hold one of an adapter's connections. The others wait, and their timeouts with them."""

from __future__ import annotations

from collections.abc import Generator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from threading import Condition
from time import monotonic
from typing import Final
from weakref import WeakKeyDictionary

from seapost.telemetry.catalog import LogEvent
from seapost.telemetry.logging import get_logger

OVERDUE_MAX: Final = 16
LOOK_SECONDS: Final = 1.0
WARN_SECONDS: Final = 60.0
_ADVICE: Final = (
    "A task or effect has waited a minute for a database connection. Raise database.connections_max, the max_size of "
    "Django's pool or the server's limit. In an effect, close cursors and end transactions before calling another "
    "service, or raise `threads` of DjangoTransactions."
)


@dataclass(slots=True, eq=False)
class Caller:
    """One call of a plain function, as its thread and the event loop both see it."""

    thread: int = 0
    waited_seconds: float = 0.0
    is_waiting: bool = False
    is_overdue: bool = False
    must_finish: bool = False
    """No timeout may repeat the call, as when a task's own function has returned."""
    timed_out_at: float = 0.0
    """When its attempt failed by a timeout, if it has."""

    @contextmanager
    def waiting(self) -> Generator[None]:
        """Surround one short wait for a connection."""
        before, started_at, self.is_waiting = self.waited_seconds, monotonic(), True
        try:
            yield
        finally:
            self.waited_seconds, self.is_waiting = before + monotonic() - started_at, False
            if before < WARN_SECONDS <= self.waited_seconds:
                get_logger("seapost.inbox").warning(LogEvent.CONNECTION_AWAITED, advice=_ADVICE)


CALLER: Final[ContextVar[Caller]] = ContextVar("seapost_caller")


class Permits:
    """A semaphore of `size` that does not count overdue callers, and never has more than `ceiling` holders."""

    def __init__(self, size: int) -> None:
        self.size, self.ceiling = size, size + OVERDUE_MAX
        self._holders: set[Caller] = set()
        self._changed = Condition()

    def acquire(self, caller: Caller) -> None:
        """Wait for a permit, however long that takes."""
        with self._changed:
            while len(self._holders) >= min(self.ceiling, self.size + sum(one.is_overdue for one in self._holders)):
                with caller.waiting():
                    self._changed.wait(LOOK_SECONDS)
            self._holders.add(caller)

    def release(self, caller: Caller) -> None:
        """Return the caller's permit."""
        with self._changed:
            self._holders.discard(caller)
            self._changed.notify()


PERMITS: Final[WeakKeyDictionary[object, Permits]] = WeakKeyDictionary()
"""By adapter, for those that lend connections to effects."""
