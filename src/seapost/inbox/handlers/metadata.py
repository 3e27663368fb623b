"""The metadata that a handler gets with its event, such as the event's ID and the number of the attempt.

A handler or effect takes it as its last parameter. A task's parameters are all its own, so it calls `received()`, which
reads the context variable `RUNNING`. The task's inbox sets that before each job (`tasks/inbox.py`).
"""

from collections.abc import Generator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Final, Protocol, Self, cast
from uuid import UUID, uuid5

from seapost.contracts.envelope import SINGLE_TENANT, Aggregate, Correlation, Envelope, Tenant
from seapost.inbox.effects.caller import Caller
from seapost.model.errors import InvalidSetting


@dataclass(frozen=True, slots=True)
class Received:
    """Metadata of the event being handled; the optional last parameter of a handler.

    Attributes:
        attempt_number: 1 for the first delivery of this event to this consumer. A higher number does not imply that an
            earlier attempt committed anything.
        consumer: the name of the inbox.
        is_last_attempt: a failure now reaches the destination's `max_attempts`, and so quarantines the delivery. A
            redelivery by an operator starts a new count.
    """

    event_id: UUID
    event_type: str
    schema_version: str
    producer: str
    aggregate: Aggregate
    tenant: Tenant
    correlation: Correlation
    occurred_at: datetime
    attempt_number: int
    consumer: str = field(default="", compare=False)
    is_last_attempt: bool = field(default=False, kw_only=True)
    _has_failed: bool = field(default=False, kw_only=True, compare=False, repr=False)

    @property
    def idempotency_key(self) -> str:
        """A UUID that is the same on every attempt of this event at this consumer, and different at other consumers."""
        return str(uuid5(self.event_id, self.consumer))

    @classmethod
    def of(cls, envelope: Envelope, attempt_number: int, consumer: str = "", *, is_last_attempt: bool = False) -> Self:
        """Build the metadata from an envelope and an attempt number."""
        return cls(
            event_id=envelope.event_id,
            event_type=envelope.event_type,
            schema_version=envelope.event_schema_version,
            producer=envelope.producer,
            aggregate=envelope.aggregate,
            tenant=envelope.tenant,
            correlation=envelope.correlation,
            occurred_at=envelope.occurred_at,
            attempt_number=attempt_number,
            consumer=consumer,
            is_last_attempt=is_last_attempt,
        )


class RunningJob(Protocol):
    """The job that is running. Most tasks never read its metadata, so that is built on first use."""

    caller: Caller | None
    """The deadline and state of this call of a non-atomic task (`effects/caller.py`)."""
    has_checkpoint: bool
    """Whether a resumable task has committed part of this job. The database is asked only after the first attempt."""

    @property
    def received(self) -> Received:
        """The job's metadata."""
        ...


RUNNING: Final[ContextVar[RunningJob | None]] = ContextVar("seapost_task", default=None)


def received() -> Received:
    """Return the running job's metadata, such as its `attempt_number` and `idempotency_key`.

    Raises:
        InvalidSetting: no job is running, as when the task's function is called directly.
    """
    if (found := RUNNING.get()) is None:
        raise InvalidSetting("No task is running. In a test, enqueue the task and call run_until_idle.")
    return found.received


@contextmanager
def stand_in_job() -> Generator[None]:
    """Pretend that a job is running, while Seapost opens a session only to inspect it.

    An adapter such as `SessionTransactions` enters the application's `context` function for each session, and that
    function may call `received()`.
    """
    nil, now = UUID(int=0), datetime.now(UTC)
    aggregate, correlation = Aggregate("none", str(nil), 1), Correlation(str(nil))
    received = Received(nil, "", "", "", aggregate, SINGLE_TENANT, correlation, now, 1)
    token = RUNNING.set(cast("RunningJob", SimpleNamespace(received=received)))
    try:
        yield
    finally:
        RUNNING.reset(token)


def is_first_failure(received: Received) -> bool:
    """Whether no earlier attempt has failed, not counting crashes. Only an in-process dispatcher reports that."""
    return not received._has_failed  # noqa: SLF001  # pyright: ignore[reportPrivateUsage] - not public
