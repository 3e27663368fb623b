"""The messages between a worker and the child process that runs a job of a task with `process=True`.

The worker sends a `Job`, and the child answers with `ChildReport`s. For a job that succeeds, they are `DEADLINE`,
`RETURNED`, `ENDED` and `CLEANED_UP`. To stop the job earlier, the worker sends an `Order`. The worker's side is
`processes/supervision.py`, and the child's is `processes/child.py`.

The child runs the same function as a thread would, and logs its own failure. So only an outcome comes back, and no
exception of the application is ever pickled.
"""

from enum import Enum, auto
from typing import Final, NamedTuple

from seapost.inbox.failures import Cancelled, HandlerTimedOut, Paused
from seapost.inbox.receipts.writing import ReceiptSubject
from seapost.transport.protocol import IncomingDelivery

CLEAN_UP_SECONDS: Final = 30.0
"""How long a child has after its job's end, to let its log handlers and Sentry send what they hold."""


class Job(NamedTuple):
    """Tells an idle child to run a job.

    It imports `modules` to find the task. `subject` is what the job's receipt is about, `has_checkpoint` says that a
    resumable task has committed part of the job, and `traceparent` continues the worker's trace.
    """

    task: str
    modules: tuple[str, ...]
    delivery: IncomingDelivery
    subject: ReceiptSubject
    has_checkpoint: bool
    timeout_seconds: float
    is_timeout_default: bool
    traceparent: str | None


class Order(Enum):
    """Tells a busy child to stop its job. That child gets no further job.

    `STOP_AFTER_STEP` says that the worker is stopping, so a resumable task stops after its next commit. The others come
    with SIGTERM, and interrupt the task. `ABANDON` says that the worker's shutdown can wait no longer.
    """

    STOP_AFTER_STEP = b"s"
    TIME_OUT = b"t"
    CANCEL = b"c"
    ABANDON = b"a"

    def error(self, timeout_seconds: float) -> Exception:
        """The exception with which this order ends the attempt. `Paused` returns the job without using an attempt."""
        if self is Order.TIME_OUT:
            return HandlerTimedOut(f"The job was stopped at its timeout of {timeout_seconds:g} s.")
        return Cancelled() if self is Order.CANCEL else Paused()


class ChildReport(Enum):
    """What a child tells its worker about a job, in this order. Each report comes with a value."""

    DEADLINE = auto()
    """The import is over, or the deadline has moved. Its value is by `monotonic`, which all processes share."""
    RETURNED = auto()
    """The task's own function has succeeded. Storing its value may take as long as an outage."""
    ENDED = auto()
    """The attempt is over. The value is the return value to store, None, or a `FailedInChild`."""
    CLEANED_UP = auto()
