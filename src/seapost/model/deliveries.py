"""The list of unfinished deliveries."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final, Literal, get_args
from uuid import UUID

DeliveryState = Literal[
    "quarantined", "retrying", "interrupted", "blocked", "running", "pending", "scheduled", "retired"
]
ALL_STATES: Final[tuple[DeliveryState, ...]] = get_args(DeliveryState)
STATES: Final = ALL_STATES[:-1]
"""The states of unfinished deliveries."""
WAITING: Final = ("pending", "scheduled", "blocked")
LEASED: Final = ("running", "interrupted")


@dataclass(frozen=True, slots=True, kw_only=True)
class DeliveryFilter:
    """The unfinished deliveries to list. All filters must match.

    Attributes:
        states: any of `quarantined`, `retrying`, `interrupted`, `blocked`, `running`, `pending` and `scheduled`.
            `retired` is listed only if it is named.
        event_type: `order.placed@1`, `order.placed` for all versions, or a task's name.
        error_code, cause: of the last attempt, as in `DeliverySummary`.
        key: the aggregate ID, the kind and ID as in `order/17`, or a whole kind as in `order/`. Events that are only
            in an archive have none.
        message_id: the last attempt's message, as identified by a `MessageGroup`.
        since: the earliest `DeliverySummary.since`, with a time zone.
    """

    destination: str | None = None
    states: Collection[str] = STATES
    event_type: str | None = None
    error_code: str | None = None
    cause: str | None = None
    key: str | int | UUID | None = None
    message_id: str | None = None
    since: datetime | None = None


@dataclass(frozen=True, slots=True)
class DeliverySummary:
    """An unfinished delivery.

    Attributes:
        event_type, key: None if the event is only in an archive. The key is the aggregate's kind and ID.
        since: when it became or becomes due, when its running attempt began, or when it was quarantined or retired.
        available_at: the earliest time of its next attempt; None during an attempt, in quarantine, and while it waits
            for its group.
        cause: the label of the last error, such as `handler-KeyError` or `http-401`, or else its code.
        reviewed_at: when an operator acknowledged its quarantine.
        error_message: the last error's message, if it has one and messages were requested.
    """

    destination: str
    event_id: UUID
    state: DeliveryState
    event_type: str | None
    key: str | None
    attempts: int
    since: datetime
    available_at: datetime | None
    error_code: str | None
    error_ref: str | None
    cause: str | None
    reviewed_at: datetime | None
    error_message: str | None = None

    @property
    def waits_for_group(self) -> bool:
        """Whether it is the follow-up of a group that has not ended. `since` is then when it was enqueued."""
        return self.state == "scheduled" and self.available_at is None


@dataclass(frozen=True, slots=True)
class MessageGroup:
    """The deliveries of a `DeliveryGroup` whose last errors have the same message."""

    message_id: str
    message: str
    count: int


@dataclass(frozen=True, slots=True)
class DeliveryGroup:
    """The deliveries of one destination, state and cause.

    Attributes:
        is_capped: only the oldest deliveries were examined, so `count` is a lower bound, possibly 0.
        since: the earliest `since` among them.
        messages: their five most frequent messages, if messages were requested.
    """

    destination: str
    state: DeliveryState
    error_code: str | None
    cause: str | None
    count: int
    is_capped: bool
    since: datetime | None
    messages: Sequence[MessageGroup] = ()
