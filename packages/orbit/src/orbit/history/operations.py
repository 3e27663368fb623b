"""The lines of a history: client requests with their responses, and the final state of the database.

A history is a JSON Lines file. Each line is a client *operation* (with an ID, a process, a start time and, once
answered, an end time) or a *fact* read from the database afterwards. An operation may be written twice, when it begins
and when it ends. The last line of an ID applies, so a process that dies in between leaves an unfinished operation and
the file needs no repair.

Lines derived from the audit log have the process `database`. Their begin and end are the same timestamp, taken inside
the transaction under the lock that orders it; client lines use the client's clock. A history contains no secrets or
result bodies: proofs, keys, receipts and snapshots are stored as digests (`digest_of`).
"""

import hashlib
from datetime import datetime
from typing import Annotated, Final, Literal

from pydantic import BaseModel, ConfigDict, Field, TypeAdapter

from orbit.model.states import DeliveryState, ResultType, SubscriptionStatus

DATABASE: Final = "database"
"""The process of operations that were read from the audit log."""
DIGEST_LENGTH: Final = 32
"""Hex digits of a digest: 128 bits are enough to tell contents apart."""

Digest = Annotated[str, Field(pattern=rf"^[0-9a-f]{{{DIGEST_LENGTH}}}$")]


def digest_of(content: str) -> str:
    """Return the 32 hex digits that represent a secret, key, receipt or snapshot in a history.

    A prefix is hashed with the text, so a lease secret's digest differs from the one that the database checks.
    """
    return hashlib.sha256(b"orbit-history\0" + content.encode("utf-8", "surrogatepass")).hexdigest()[:DIGEST_LENGTH]


class Line(BaseModel):
    """One line of a history. Unknown members are rejected because they would not be checked."""

    model_config = ConfigDict(strict=True, frozen=True, extra="forbid")


class Operation(Line):
    """A request.

    Attributes:
        id: links the two lines of one operation.
        process: the requesting process, or `database`.
        begin, end: taken before sending and after the response; without an end, the outcome is unknown.
    """

    id: str
    process: str
    begin: datetime
    end: datetime | None = None


class Confirm(Operation):
    """A task outcome set by a worker, a cancellation, an operator or lease recovery.

    Attributes:
        sequence: position in the stream, or None if the task was requeued or no response has arrived.
        receipt: digest of the receipt returned to the worker.
    """

    op: Literal["confirm"] = "confirm"
    way: Literal["confirmed", "cancelled", "resolved", "recovered"] = "confirmed"
    namespace: str = ""
    task: str
    attempt: str | None = None
    event: str | None = None
    event_type: str | None = None
    sequence: int | None = None
    receipt: Digest | None = None


class Create(Operation):
    """The creation of a subscription; `from_sequence` is the start position given in the response."""

    op: Literal["create"] = "create"
    subscription: str | None = None
    from_sequence: int | None = None
    key: Digest | None = None
    receipt: Digest | None = None


class Leased(Line):
    """A delivery as returned by a claim.

    Attributes:
        proof: digest of the lease secret; absent in lines from the audit log.
        snapshot: digest of the snapshot's exact text.
    """

    delivery: str
    event: str
    sequence: int
    epoch: int
    attempts: int
    lease_expires_at: datetime
    event_type: ResultType | None = None
    proof: Digest | None = None
    snapshot: Digest | None = None


class Claim(Operation):
    """Deliveries were leased to a connection; the counts come from `pull_done`, if the client received it."""

    op: Literal["claim"] = "claim"
    subscription: str
    connection: str
    leased: tuple[Leased, ...] = ()
    pending_count: int | None = None
    max_pending: int | None = None


class Ack(Operation):
    """An acknowledgement; `acked_at` is the server time of the one ACK that took effect."""

    op: Literal["ack"] = "ack"
    subscription: str
    delivery: str
    epoch: int
    proof: Digest | None = None
    outcome: Literal["ACKED", "REJECTED"] | None = None
    acked_at: datetime | None = None
    duplicate: bool | None = None


class Release(Operation):
    """A negative acknowledgement ended a lease before its deadline."""

    op: Literal["release"] = "release"
    delivery: str
    epoch: int


class Retry(Operation):
    """An operator gave a delivery further attempts."""

    op: Literal["retry"] = "retry"
    subscription: str
    delivery: str
    additional_attempts: int
    key: Digest | None = None
    receipt: Digest | None = None


class Switch(Operation):
    """A subscription was paused, resumed or given to another credential."""

    op: Literal["pause", "resume", "rebind"]
    subscription: str
    key: Digest | None = None
    receipt: Digest | None = None


class Aged(Operation):
    """A test changed a lease's deadline directly to avoid waiting, so the lease's times cannot be checked."""

    op: Literal["aged"] = "aged"
    delivery: str


class StreamFact(Line):
    """A namespace's stream, as its view shows it."""

    op: Literal["stream"] = "stream"
    namespace: str
    last_sequence: int
    retained_from: int
    audit_deleted_until: datetime | None = None


class ResultFact(Line):
    """One row of the journal; `begin` is the time of its state event, `end` that of the row itself."""

    op: Literal["result"] = "result"
    namespace: str
    queue: str
    task: str
    event: str
    event_type: ResultType
    sequence: int
    snapshot: Digest
    begin: datetime
    end: datetime
    application: str | None = None


class SubscriptionFact(Line):
    """One subscription, as its row shows it; `limited_after` is its cursor when it was limited to `application`."""

    op: Literal["subscription"] = "subscription"
    subscription: str
    namespace: str
    queue: str
    types: tuple[ResultType, ...]
    status: SubscriptionStatus
    from_sequence: int
    cursor: int
    pending_count: int
    max_pending: int
    max_attempts: int
    revision: int
    application: str | None = None
    limited_after: int | None = None


class DeliveryFact(Line):
    """One delivery row; `created_at` is when it was materialised."""

    op: Literal["delivery"] = "delivery"
    delivery: str
    subscription: str
    event: str
    sequence: int
    state: DeliveryState
    attempts: int
    epoch: int
    budget: int
    created_at: datetime
    acked_at: datetime | None = None


class TaskFact(Line):
    """One task that has started; `starts` counts its attempts, and `failures` those that failed or were lost."""

    op: Literal["task"] = "task"
    task: str
    max_attempts: int
    spare_attempts: int
    starts: int
    failures: int


AnyLine = Annotated[
    Confirm
    | Create
    | Claim
    | Ack
    | Release
    | Retry
    | Switch
    | Aged
    | StreamFact
    | ResultFact
    | SubscriptionFact
    | DeliveryFact
    | TaskFact,
    Field(discriminator="op"),
]

LINE: Final[TypeAdapter[AnyLine]] = TypeAdapter(AnyLine)
"""Parses and validates one line."""
