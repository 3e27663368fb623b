"""The SDK's return values (received events, proofs, ACK results and pages) and the models of the HTTP bodies.

A lease secret is held in memory only (SDK-08): `repr` omits it, and objects that hold one cannot be pickled, because
pickles are usually stored. To persist a proof deliberately, read its three fields.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from types import MappingProxyType
from typing import Any, Final, NoReturn

from orbit.model.exact_json import raw_members, value_of
from orbit.model.states import ResultType
from orbit.wire.answers import Delivery, Receipt, Subscription, Task, TaskClaim

__all__ = [
    "AckResult",
    "Category",
    "ConsumerStats",
    "Delivery",
    "Page",
    "Proof",
    "Receipt",
    "ReceivedEvent",
    "Subscription",
    "Task",
    "TaskClaim",
]


class Category(StrEnum):
    """The outcome category of a result.

    `review` is neither success nor failure; an authoritative result may follow.
    """

    SUCCESS = "success"
    FAILURE = "failure"
    CANCELLED = "cancelled"
    REVIEW = "review"


_CATEGORIES: Final = MappingProxyType(
    {
        str(ResultType.SUCCEEDED): Category.SUCCESS,
        str(ResultType.FAILED): Category.FAILURE,
        str(ResultType.CANCELLED): Category.CANCELLED,
        str(ResultType.NEEDS_REVIEW): Category.REVIEW,
    }
)


class _InMemoryOnly:
    """Holds a secret, so it cannot be pickled."""

    __slots__ = ()

    def __reduce__(self) -> NoReturn:
        raise TypeError(f"{type(self).__name__} contains a lease secret and cannot be pickled")

    def __copy__(self) -> Any:  # noqa: ANN401 - immutable, so it is its own copy
        return self

    def __deepcopy__(self, _memo: object) -> Any:  # noqa: ANN401
        return self


@dataclass(frozen=True, slots=True)
class Proof(_InMemoryOnly):
    """The lease epoch and secret that acknowledge a delivery, valid on any connection with the same credential."""

    delivery_id: str
    lease_epoch: int
    lease_secret: str = field(repr=False)

    __reduce__ = _InMemoryOnly.__reduce__


@dataclass(frozen=True, slots=True)
class AckResult:
    """The time of an acknowledgement (RFC 3339), and whether the delivery was already acknowledged."""

    acked_at: str
    duplicate: bool


@dataclass(frozen=True, slots=True)
class Page[ItemT]:
    """A page of items and the cursor of the next page, which is None on the last page."""

    items: Sequence[ItemT]
    next_cursor: str | None


class ReceivedEvent(_InMemoryOnly):
    """One delivery of a result event. It may be a redelivery, so deduplicate with a durable inbox.

    Attributes such as `event_type` and `sequence` come from the frame. The snapshot is parsed on demand.

    Attributes:
        lease_expires_at: lease expiry (RFC 3339). A later ACK is accepted unless a newer lease has replaced this one.
        attempts: delivery attempt number, from 1. `attempt_budget` is the total allowed.

    Args:
        snapshot_text: the stored snapshot. If omitted, it is extracted on demand from `tail`, the frame text from the
            start of the snapshot onwards.
    """

    __slots__ = (
        "_secret",
        "_snapshot",
        "_snapshot_text",
        "_tail",
        "attempt_budget",
        "attempts",
        "delivery_id",
        "event_id",
        "event_type",
        "lease_epoch",
        "lease_expires_at",
        "sequence",
        "subscription_id",
    )

    def __init__(
        self,
        *,
        subscription_id: str,
        delivery_id: str,
        event_id: str,
        event_type: str,
        sequence: int,
        lease_epoch: int,
        lease_secret: str,
        lease_expires_at: str,
        attempts: int,
        attempt_budget: int,
        snapshot_text: str | None = None,
        tail: str = "",
    ) -> None:
        self.subscription_id: Final = subscription_id
        self.delivery_id: Final = delivery_id
        self.event_id: Final = event_id
        self.event_type: Final = event_type
        self.sequence: Final = sequence
        self.lease_epoch: Final = lease_epoch
        self._secret: Final = lease_secret
        self.lease_expires_at: Final = lease_expires_at
        self.attempts: Final = attempts
        self.attempt_budget: Final = attempt_budget
        self._tail = tail
        self._snapshot_text = snapshot_text
        self._snapshot: dict[str, Any] | None = None

    @property
    def proof(self) -> Proof:
        """The lease proof, which can acknowledge this delivery on another connection."""
        return Proof(self.delivery_id, self.lease_epoch, self._secret)

    @property
    def category(self) -> Category:
        """The outcome category; `review` is neither success nor failure."""
        return _CATEGORIES[self.event_type]

    @property
    def is_final(self) -> bool:
        """False for `task.needs_review`, after which an authoritative result may follow as another event.

        A `task.failed` is final unless an operator reruns the task; the next result then has a higher revision.
        """
        return self.category is not Category.REVIEW

    @property
    def snapshot_text(self) -> str:
        """The stored snapshot, byte for byte."""
        if self._snapshot_text is None:
            self._snapshot_text = raw_members(f'{{"snapshot":{self._tail}')["snapshot"]
            self._tail = ""
        return self._snapshot_text

    @property
    def snapshot(self) -> dict[str, Any]:
        """The parsed snapshot, with integers as `int` and other numbers as `decimal.Decimal`.

        A number whose exponent is out of range for `Decimal` becomes a `RawNumber`.
        """
        if self._snapshot is None:
            snapshot: dict[str, Any] = value_of(self.snapshot_text)
            self._snapshot = snapshot
        return self._snapshot

    @property
    def result_text(self) -> str:
        """The result exactly as it was submitted; `null` if there is none."""
        return raw_members(self.snapshot_text)["result"]

    def __copy__(self) -> ReceivedEvent:
        """The event as it was delivered, without any changes made to `snapshot`."""
        fresh = object.__new__(type(self))
        for name in ReceivedEvent.__slots__:
            setattr(fresh, name, None if name == "_snapshot" else getattr(self, name))
        return fresh

    def __deepcopy__(self, _memo: object) -> ReceivedEvent:
        return self.__copy__()

    def __repr__(self) -> str:
        """Identify the delivery and event, omitting the secret and the result."""
        return (
            f"ReceivedEvent(event_id={self.event_id!r}, event_type={self.event_type!r}, sequence={self.sequence}, "
            f"delivery_id={self.delivery_id!r}, lease_epoch={self.lease_epoch}, "
            f"attempts={self.attempts}/{self.attempt_budget})"
        )


@dataclass(frozen=True, slots=True)
class ConsumerStats:
    """Consumer counters and timestamps, for distinguishing an idle consumer from a stalled one.

    Timestamps are `time.time()` values, or None until the first occurrence. A healthy server responds to a pull within
    `wait` seconds, so `last_frame_at` should not be much older than that.

    Attributes:
        connected: whether the server has confirmed the subscription on the current connection.
        last_pull_reason: why the last pull ended, such as `DELIVERED`, `EMPTY`, `PAUSED` or `WINDOW_FULL`.
        running: number of running handlers.
        acked: number of acknowledgements confirmed by the server.
        redelivered: number of redeliveries received.
    """

    connected: bool = False
    last_frame_at: float | None = None
    last_delivery_at: float | None = None
    last_pull_reason: str | None = None
    running: int = 0
    acked: int = 0
    redelivered: int = 0
