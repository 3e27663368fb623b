"""What a worker and its child say to each other about one job.

The child runs the same function as a thread would, and logs its own failure. So only an outcome comes back, and no
exception of the application is ever pickled.
"""

from enum import Enum, auto
from typing import Final, NamedTuple

from seapost.inbox.failures import Cancelled, HandlerTimedOut, Paused
from seapost.inbox.receipts.writing import ReceiptSubject
from seapost.transport.protocol import IncomingDelivery

CLEAN_UP_SECONDS: Final = 30.0
"""How long a child has after its job's end, for the log handlers and Sentry."""


class Job(NamedTuple):
    """Tells an idle child to run a job. It imports `modules` to find the task, and `subject` is for the receipt."""

    task: str
    modules: tuple[str, ...]
    delivery: IncomingDelivery
    subject: ReceiptSubject
    has_checkpoint: bool
    timeout_seconds: float
    is_timeout_default: bool
    traceparent: str | None


class Order(Enum):
    """Tells a busy child to stop its job. That child gets no further job. All but the first come with SIGTERM."""

    STOP_AFTER_STEP = b"s"
    TIME_OUT = b"t"
    CANCEL = b"c"
    ABANDON = b"a"

    def error(self, timeout_seconds: float) -> Exception:
        """How this order ends the attempt."""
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
