"""The state of one running effect, non-atomic task or `prepare` function: its deadline, and whether it should stop.

The function's thread and the event loop share a `Caller`. The loop reads the deadline. The thread moves it when it
waits for a connection, or when a resumable task commits a step.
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
    """Whether its worker has begun a graceful stop."""
    on_earlier: Callable[[float], object] = bool
    """Tells the event loop of an earlier deadline. The loop finds a later one when its timer ends."""
    in_child: Callable[[Any, Caller, str, tuple[str, ...]], object] | None = None
    """Runs a job in a child process. It takes the job, this object, and the task's name and modules."""
    thread: int = 0
    waited_seconds: float = 0.0
    steps_deadline: float = math.inf
    """After this time, plus `waited_seconds`, a resumable task begins no step. Its first step sets it."""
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
        """Surround a task's own function. Only in a child can a timeout or `cancel` interrupt it."""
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
