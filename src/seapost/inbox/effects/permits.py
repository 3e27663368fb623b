"""Limits how many effects and non-atomic tasks hold a database connection or a child process at once.

Django gives each thread its own connection, and an effect may run in up to 256 threads. Without a limit, one backlog
could use every connection that PostgreSQL allows. So a thread needs a permit before it connects. But Python cannot stop
a thread that hangs, and a few of those would keep all permits. So a holder stops counting once it is overdue, which
means that it has outlasted its timeout.

For example, `DjangoTransactions` has 16 permits by default. If 16 effects are in a query, the 17th waits, and that wait
does not count towards its timeout. If three of the 16 become overdue, three more may connect, which makes 19
connections. No more than 32 ever hold a permit.

The cost is that hung functions can add up to 16 connections to the configured number. And a function that holds a
permit must not wait for another that needs one: if all permits are taken, both are stuck until a holder ends or becomes
overdue.

A holder is a `Caller`, the state of one call of a function (`effects/caller.py`). Django's adapter acquires permits for
connections, and `processes/children.py` for child processes.
"""

from threading import Condition
from typing import Final

from seapost.inbox.effects.caller import LOOK_SECONDS, Caller

OVERDUE_MAX: Final = 16
KEEPING_CONCURRENCY_MAX: Final = 16
"""Up to this concurrency, a non-atomic task of Django's keeps its connections until it returns (DJG-04)."""


class Permits:
    """A semaphore of `size` that does not count overdue callers, and never has more than `ceiling` holders."""

    def __init__(self, size: int) -> None:
        self.size, self.ceiling = size, size + OVERDUE_MAX
        self._holders: set[Caller] = set()
        self._changed = Condition()

    def acquire(self, caller: Caller) -> None:
        """Wait for a permit."""
        with self._changed:
            while caller not in self._holders:
                if sum(not one.is_overdue for one in self._holders) < self.size and len(self._holders) < self.ceiling:
                    self._holders.add(caller)
                else:
                    with caller.waiting():
                        self._changed.wait(LOOK_SECONDS)

    def release(self, caller: Caller) -> None:
        """Return the caller's permit."""
        with self._changed:
            self._holders.discard(caller)
            self._changed.notify()
