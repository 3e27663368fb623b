"""Request and response bodies for inspecting tasks and for closing and rebinding subscriptions."""

from typing import Any, Literal

from pydantic import Field

from orbit.wire.answers import AnswerBody, TaskHeader
from orbit.wire.bodies import Name, Reason, RequestBody, Revision
from orbit.wire.frames import Time


class SubscriptionClose(RequestBody):
    """Close a subscription permanently."""

    expected_revision: Revision
    reason: Reason
    discard: bool | None = Field(default=None, description="give up unacknowledged results; omitted: false")


class SubscriptionRebind(RequestBody):
    """Give a subscription to another credential of the same application."""

    expected_revision: Revision
    reason: Reason
    new_credential_id: Name


class TaskSummary(TaskHeader):
    """A task without its input and result."""

    review_cause: Literal["lease_expired", "attempt_failed", "cancelled"] | None = Field(
        default=None,
        description="why the task is in `needs_review`; `lease_expired` also if a lost lease failed it; otherwise null",
    )
    reason: str | None = Field(
        description="reason for the latest cancellation, resolution or rerun; null for a credential with --own-results"
    )


class TaskDetails(TaskSummary):
    """A task with its input and result."""

    available_at: Time = Field(description="when the task can be claimed, or last could")
    input: Any = Field(description="any JSON value", repr=False)
    result: Any = Field(description="any JSON value; null when there is none", repr=False)
    progress: Any = Field(default=None, description="what the running attempt last reported; else absent", repr=False)


class TaskPage(AnswerBody):
    """A page of items and the cursor of the next page."""

    items: list[TaskSummary]
    next_cursor: str | None
