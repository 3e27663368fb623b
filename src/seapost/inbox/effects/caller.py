"""The state of one call of a function that runs outside a transaction: its deadline, and whether it should stop.

Such a function is an effect, a non-atomic task, or a `prepare` function, which does a handler's slow work before its
transaction. `effects/runner.py` makes a `Caller` for each call, and the function's thread and the event loop share it.
The loop enforces the deadline, and the thread may move it.

For example, a task with a timeout of 60 s waits 10 s for a database connection, so `waiting` moves its deadline 10 s
later. A resumable task, which commits its work in steps, calls `retime` after each step (`tasks/steps.py`). A thread
that passes its deadline cannot be stopped, so it only becomes *overdue*: it is reported, and goes on.

A task with `process=True` runs in a child process, which has a subclass of its own (`processes/child.py`).
"""

import math
from collections.abc import Callable, Generator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from contextvars import ContextVar
from dataclasses import dataclass
from time import monotonic
from typing import Any, Final

from seapost.model.jobs import JOB_ONLY
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger

LOOK_SECONDS: Final = 1.0
WARN_SECONDS: Final = 60.0
_ADVICE: Final = (
    "A task or effect has waited a minute for a database connection. Raise database.connections_max or the server's "
    "limit. A task must not wait for another of its own queue. In an effect, close cursors and end transactions before "
    "calling another service, or raise `threads` of DjangoTransactions."
)


@dataclass(slots=True, eq=False)
class Caller:
    """One call of a function, as its thread and the event loop both see it."""

    timeout_seconds: float = math.inf
    is_timeout_default: bool = True
    """The application set no timeout. The default kills no child process, and does not end a resumable task."""
    deadline: float = math.inf
    """When its time is up, by `monotonic`. Time spent waiting for a connection is added to it."""
    is_stopping: Callable[[], bool] = bool
    """Whether its worker has begun a graceful stop. Here and below, `bool` is a default that does nothing."""
    on_earlier: Callable[[float], object] = bool
    """Tells the event loop of an earlier deadline. The loop finds a later one when its timer ends."""
    in_child: Callable[[Any, Caller, str, tuple[str, ...]], object] | None = None
    """Runs a job in a child process. It takes the job, this object, and the task's name and modules."""
    thread: int = 0  # the ID of the function's thread; 0 for a coroutine
    waited_seconds: float = 0.0  # for connections, in total
    steps_deadline: float = math.inf
    """After this time, plus `waited_seconds`, a resumable task begins no step. Only an explicit timeout sets it."""
    is_waiting: bool = False
    is_overdue: bool = False
    has_child: bool = False
    is_resumable: bool = False

    def retime(self, seconds: float | None = None) -> None:
        """Count the timeout from now. `seconds` replaces it, as when a task's own is known only after its import."""
        if seconds is not None:
            self.timeout_seconds, self.is_timeout_default = seconds, False
        self.move_deadline(monotonic() + self.timeout_seconds)

    def move_deadline(self, deadline: float) -> None:
        """Set the deadline. Any thread may call this."""
        before, self.deadline = self.deadline, deadline
        if deadline < before:
            self.on_earlier(deadline)

    def stoppable(self) -> AbstractContextManager[None]:
        """The block in which a timeout or `cancel` may interrupt the task. It does nothing except in a child."""
        return nullcontext()

    @contextmanager
    def waiting(self) -> Generator[None]:
        """Surround one short wait for a connection, so that it does not count towards the timeout."""
        before, started_at, self.is_waiting = self.waited_seconds, monotonic(), True
        try:
            yield
        finally:
            seconds = monotonic() - started_at
            self.move_deadline(self.deadline + seconds)
            self.waited_seconds, self.is_waiting = before + seconds, False
            if before < WARN_SECONDS <= self.waited_seconds:
                get_logger("seapost.inbox").warning(LogEvent.CONNECTION_AWAITED, advice=_ADVICE)


CALLER: Final[ContextVar[Caller]] = ContextVar(f"{JOB_ONLY}caller")
"""The `Caller` of the function that runs in this context."""
