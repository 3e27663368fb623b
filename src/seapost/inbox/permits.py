"""Limits how many effects hold one of an adapter's connections. The others wait, and their timeouts with them."""

from __future__ import annotations

from collections.abc import Callable, Generator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from threading import Condition, RLock
from time import monotonic
from typing import Final
from weakref import WeakSet

from seapost.model.jobs import JOB_ONLY
from seapost.telemetry.catalog import LogEvent
from seapost.telemetry.logging import get_logger

OVERDUE_MAX: Final = 16
KEEPING_CONCURRENCY_MAX: Final = 16
"""Up to this concurrency, a plain task keeps its connections until it returns (DJG-04)."""
LOOK_SECONDS: Final = 1.0
WARN_SECONDS: Final = 60.0
_ADVICE: Final = (
    "A task or effect has waited a minute for a database connection. Raise database.connections_max or the server's "
    "limit. A task must not wait for another of its own queue. In an effect, close cursors and end transactions before "
    "calling another service, or raise `threads` of DjangoTransactions."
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
    is_cut_off: bool = False
    _closers: set[Callable[[], None]] = field(default_factory=set[Callable[[], None]])
    _lock: RLock = field(default_factory=RLock)

    @contextmanager
    def holding(self, close: Callable[[], None]) -> Generator[None]:
        """Surround the use of one connection. Another thread may `close` it during the block, and never afterwards."""
        with self._lock:
            self._closers.add(close)
            if self.is_cut_off and not self.must_finish:
                self.cut_off()
        try:
            yield
        finally:
            with self._lock:
                self._closers.discard(close)

    def cut_off(self) -> None:
        """Close the call's connections. Its function gets no others, because they would lack its tenant."""
        with self._lock:
            self.is_cut_off = True
            while self._closers:
                self._closers.pop()()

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


CALLER: Final[ContextVar[Caller]] = ContextVar(f"{JOB_ONLY}caller")


class Permits:
    """A semaphore of `size` that does not count overdue callers, and never has more than `ceiling` holders."""

    def __init__(self, size: int) -> None:
        self.size, self.ceiling = size, size + OVERDUE_MAX
        self._holders: set[Caller] = set()
        self._changed = Condition()
        _ALL.add(self)

    def acquire(self, caller: Caller) -> bool:
        """Wait for a permit; at the ceiling, take that of a call that has timed out. False if the caller is cut off."""
        while caller.must_finish or not caller.is_cut_off:
            with self._changed:
                has_place = sum(not one.is_overdue for one in self._holders) < self.size
                if caller in self._holders or (has_place and len(self._holders) < self.ceiling):
                    self._holders.add(caller)
                    return True
                if not (has_place and self.timed_out()):
                    with caller.waiting():
                        self._changed.wait(LOOK_SECONDS)
                    continue
            with caller.waiting():
                cut_off_oldest(self)
        return False

    def timed_out(self) -> list[Caller]:
        """The holders whose attempts have failed, and whose functions still run."""
        with self._changed:
            return [one for one in self._holders if one.timed_out_at and not one.must_finish]

    def release(self, caller: Caller) -> None:
        """Return the caller's permit."""
        with self._changed:
            self._holders.discard(caller)
            self._changed.notify()


def cut_off_oldest(among: Permits | None = None) -> bool:
    """Take the connections and permit of the holder that timed out first, by default in any inbox, if one has."""
    found = {caller: permits for permits in ([among] if among else [*_ALL]) for caller in permits.timed_out()}
    if found:
        oldest = min(found, key=lambda one: one.timed_out_at)
        oldest.cut_off()
        found[oldest].release(oldest)
    return bool(found)


_ALL: Final = WeakSet[Permits]()
