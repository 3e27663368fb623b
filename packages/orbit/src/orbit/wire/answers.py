"""The bodies of HTTP responses (sections 14 and 15), one model for each.

The server passes on the JSON that the database composed, so these models serve the OpenAPI document, the SDK and the
tests. Clients ignore members that a later version adds.
"""

import logging
from typing import Annotated, Any, Final, Literal

from pydantic import BaseModel, ConfigDict, Field

from orbit.model.exact_json import is_deeper, raw_members, text_of, value_of
from orbit.model.limits import (
    JSON_DEPTH_MAX,
    MAX_ATTEMPTS_MAX,
    MAX_PENDING_MAX,
    PROGRESS_LENGTH_MAX,
    SEQUENCE_MAX,
    TASK_ATTEMPTS_MAX,
    WORKER_CLAIM_MAX,
)
from orbit.wire.frames import EventType, Id, Secret, Time

Count = Annotated[int, Field(ge=0, le=SEQUENCE_MAX)]
Number = Annotated[int, Field(ge=1, le=SEQUENCE_MAX)]

_log: Final = logging.getLogger("orbit.sdk.runner")


class AnswerBody(BaseModel):
    """Base class of response bodies; a member without a default is always present."""

    model_config = ConfigDict(strict=True, frozen=True, extra="ignore", hide_input_in_errors=True)


class Subscription(AnswerBody):
    """A durable subscription of one credential to the results of one queue."""

    subscription_id: Id
    namespace_id: Id
    name: str
    queue: str
    queue_id: Id
    types: list[EventType]
    status: Literal["ACTIVE", "PAUSED", "DISABLED"]
    from_sequence: Count = Field(description="the subscription receives results after this sequence")
    cursor_sequence: Count = Field(
        description="journal position up to which deliveries have been created; not the acknowledged position"
    )
    max_pending: Annotated[int, Field(ge=1, le=MAX_PENDING_MAX)]
    max_attempts: Annotated[int, Field(ge=1, le=MAX_ATTEMPTS_MAX)]
    pending_count: Count = Field(description="deliveries in PENDING, LEASED or EXPIRED")
    revision: Number
    owner_credential_id: Id
    created_at: Time
    updated_at: Time


class Delivery(AnswerBody):
    """One result event for one subscription. An expired lease may show as `LEASED` until the next claim."""

    delivery_id: Id
    subscription_id: Id
    event_id: Id
    event_type: EventType
    sequence: Number
    task_id: Id
    state: Literal["PENDING", "LEASED", "ACKED", "EXPIRED"]
    attempts: Count
    attempt_budget: Number
    lease_epoch: Count
    available_at: Time
    lease_expires_at: Time | None
    connection_id: Id | None
    acked_at: Time | None
    revision: Number
    created_at: Time
    updated_at: Time


class TaskHeader(AnswerBody):
    """The members that every representation of a task has."""

    task_id: Id
    namespace_id: Id
    application_id: Id
    queue: str
    queue_id: Id
    state: Literal["queued", "running", "succeeded", "failed", "cancelled", "needs_review"]
    revision: Number
    effect_policy: Literal["safe", "unsafe"]
    effect_uncertain: bool
    attempt_count: Count = Field(description="all starts; up to ten interrupted ones do not count for max_attempts")
    max_attempts: Annotated[int, Field(ge=1, le=TASK_ATTEMPTS_MAX)]
    current_attempt_id: Id | None
    created_at: Time
    updated_at: Time


class Task(TaskHeader):
    """A task; `needs_review` is neither success nor failure, and an authoritative result may follow."""

    result: Any = Field(description="any JSON value; null when there is none")
    progress: Any = Field(default=None, description="what the running attempt last reported; else absent", repr=False)
    note: str | None = Field(default=None, description="what ends the task, if this cancellation left it in review")


class TaskClaim(AnswerBody):
    """One attempt at a task, with the secret that confirms it."""

    task_id: Id
    attempt_id: Id
    number: Number
    lease_secret: Secret = Field(repr=False)
    lease_expires_at: Time
    input: Any = Field(description="any JSON value", repr=False)
    _text: str | None = None
    _is_cancelled: bool = False
    _saw_cancellation: bool = False
    _progress: str | None = None
    _has_dropped_progress: bool = False

    @classmethod
    def from_text(cls, text: str) -> TaskClaim:
        """Read a claim, keeping the text of its input."""
        claim = cls.model_validate(value_of(text))
        claim._text = text  # noqa: SLF001 - its own class
        return claim

    @property
    def input_text(self) -> str:
        """The input as it was submitted, byte for byte."""
        return raw_members(self._text)["input"] if self._text else text_of(self.input)

    @property
    def cancelled(self) -> bool:
        """Whether `TaskRunner` asks the function to stop: the task was cancelled, timed out or was given up."""
        if self._is_cancelled:
            self._saw_cancellation = True
        return self._saw_cancellation

    def report_progress(self, value: object) -> None:
        """Give the next heartbeat a JSON value of up to 4,096 characters, for the task's owner to read.

        Never waits or raises, in any thread. An invalid value is dropped, with one warning for each attempt.
        """
        try:
            self._progress = _progress_text(value)
        except Exception as error:  # noqa: BLE001 - progress must not fail its task
            if not self._has_dropped_progress:
                self._has_dropped_progress = True
                _log.warning("the progress of task %s was dropped: %s", self.task_id, error)

    def __eq__(self, other: object) -> bool:
        """Compare the fields only, so that a claim equals its stored and restored copy."""
        return isinstance(other, TaskClaim) and vars(self) == vars(other)

    def __hash__(self) -> int:
        return hash(self.attempt_id)


def _progress_text(value: object) -> str:
    text = text_of(value)
    if len(text.encode()) > PROGRESS_LENGTH_MAX or is_deeper(text):
        raise ValueError(f"it must be at most {PROGRESS_LENGTH_MAX} characters and {JSON_DEPTH_MAX} levels of JSON")
    return text


def progress_of(claim: TaskClaim) -> str | None:
    """The text of the latest valid `report_progress`."""
    return claim._progress  # noqa: SLF001 - its own module  # pyright: ignore[reportPrivateUsage]


def mark_cancelled(claim: TaskClaim) -> None:
    """Make `claim.cancelled` true."""
    claim._is_cancelled = True  # noqa: SLF001 - its own module  # pyright: ignore[reportPrivateUsage]


def saw_cancellation(claim: TaskClaim) -> bool:
    """Whether `claim.cancelled` has been read as true."""
    return claim._saw_cancellation  # noqa: SLF001 - its own module  # pyright: ignore[reportPrivateUsage]


class TaskClaims(AnswerBody):
    """The tasks claimed by a worker."""

    items: list[TaskClaim] = Field(max_length=WORKER_CLAIM_MAX)
    max_running: Number | None = Field(
        default=None, description="the queue's limit; present only if it left a task waiting that the worker asked for"
    )


class AttemptLease(AnswerBody):
    """The new deadline of an attempt."""

    lease_expires_at: Time


class Receipt(AnswerBody):
    """Receipt for a confirmed attempt. `sequence` is null for `task.requeued`, which is not a result."""

    receipt_id: Id
    task_id: Id
    attempt_id: Id
    task_state: Literal["queued", "succeeded", "failed", "cancelled", "needs_review"]
    task_revision: Number
    event_id: Id
    event_type: Literal["task.requeued", "task.succeeded", "task.failed", "task.cancelled", "task.needs_review"]
    sequence: Number | None
    confirmed_at: Time


class SubscriptionPage(AnswerBody):
    """A page of items and the cursor of the next page."""

    items: list[Subscription]
    next_cursor: str | None


class DeliveryPage(AnswerBody):
    """A page of items and the cursor of the next page."""

    items: list[Delivery]
    next_cursor: str | None


class Health(AnswerBody):
    """A successful liveness or readiness check."""

    status: Literal["ok"]
