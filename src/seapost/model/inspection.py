"""What the operator client reports about events, quarantine, routes, projections and the audit log."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Literal
from uuid import UUID

DatabaseSection = Literal["database", "consumer"]
ReceiptState = Literal["verified", "recomputed", "mismatch", "missing", "unverified"]


@dataclass(frozen=True, slots=True, kw_only=True)
class EventFilter:
    """The events to search for. All filters must match exactly.

    Attributes:
        key: the aggregate ID, or the kind and ID as in `order/17`.
        event_type: `order.placed@1`, `order.placed` for all versions, or a task's name.
        since, until: the time in the event ID, with a time zone. `until` is exclusive.
        acknowledged_by, acknowledged_since: a destination that has acknowledged the event, and the earliest such time.
    """

    event_id: UUID | str | None = None
    key: str | int | UUID | None = None
    event_type: str | None = None
    correlation_id: str | None = None
    since: datetime | None = None
    until: datetime | None = None
    acknowledged_by: str | None = None
    acknowledged_since: datetime | None = None


@dataclass(frozen=True, slots=True)
class EventSummary:
    """An event without its payload. It is `published` once every mandatory destination has acknowledged it."""

    event_id: UUID
    event_type: str
    aggregate_kind: str
    aggregate_id: str
    aggregate_revision: int
    created_at: datetime
    state: Literal["published", "pending", "quarantined", "retired", "cancelled", "unrouted"]
    correlation_id: str | None


@dataclass(frozen=True, slots=True)
class EventPage:
    """Search results, newest first.

    Attributes:
        next: the cursor that continues the search. Only None means that there are no more matches.
        searched_to: set if the search ran out of time before the page was full. Older events were not examined.
    """

    items: Sequence[EventSummary]
    next: str | None
    searched_to: datetime | None = None


@dataclass(frozen=True, slots=True)
class ReceiptCheck:
    """The result of verifying an acknowledged delivery's receipt.

    Attributes:
        state: `verified`: the consumer's stored receipt matches the acknowledgement, the route and the event's bytes.
            `recomputed`: no stored receipt is available, but the acknowledged digest is right for the event and route.
            `unverified`: neither check is possible. `mismatch` and `missing` are faults.
        message: one sentence that says what was checked.
    """

    state: ReceiptState
    message: str
    committed_at: datetime | None = None


@dataclass(frozen=True, slots=True)
class QuarantineGroup:
    """The quarantined deliveries of one destination and reason. If `is_capped`, the counts are lower bounds."""

    destination: str
    reason: str
    count: int
    unreviewed: int
    first_at: datetime
    last_at: datetime
    is_capped: bool


@dataclass(frozen=True, slots=True)
class GroupPreview:
    """What redelivering a quarantine group would queue.

    Attributes:
        as_of: the database time of the preview, to pass to `Redelivery.run_group`.
        total: the number of deliveries; a lower bound if `is_capped`.
        event_types: the newest 1,000 of them, counted by event type.
    """

    destination: str
    reason: str
    as_of: datetime
    total: int
    is_capped: bool
    event_types: Mapping[str, int]


@dataclass(frozen=True, slots=True)
class RouteVersion:
    """A registered version of the routes (a delivery set)."""

    definition_id: int
    version: str
    digest: str
    status: Literal["registered", "active", "retired"]
    registered_at: datetime
    activated_at: datetime | None
    source_release: str


@dataclass(frozen=True, slots=True)
class RouteRecord:
    """One route of a version."""

    member_id: int
    version: str
    event_type: str
    schema_version: str
    destination: str
    consumer_name: str
    mandatory: bool
    receipt_type: str
    projection_name: str | None
    projection_version: str | None


@dataclass(frozen=True, slots=True)
class ProjectionRecord:
    """A projection version.

    Attributes:
        database: the section of the settings whose database holds it.
        rebuild_applied, rebuild_expected: the progress of its rebuild, if it had one.
        proof_result, proved_at: the last completeness proof. It says nothing about later events.
    """

    database: DatabaseSection
    name: str
    version: str
    state: str
    is_current: bool
    applied_count: int
    last_applied_at: datetime | None
    open_gaps: int
    oldest_gap_at: datetime | None
    stalled_event_id: UUID | None
    stalled_reason: str | None
    rebuild_applied: int | None
    rebuild_expected: int | None
    rebuild_started_at: datetime | None
    rebuild_moved_at: datetime | None
    rebuild_finished_at: datetime | None
    proof_result: str | None
    proved_at: datetime | None
    registered_at: datetime


@dataclass(frozen=True, slots=True)
class Projections:
    """Up to 1,000 projection versions per database. `unavailable` says why the consumer database could not be read."""

    items: Sequence[ProjectionRecord]
    unavailable: str | None = None


@dataclass(frozen=True, slots=True)
class GapRecord:
    """An aggregate whose later events wait for `expected_revision`."""

    producer: str
    aggregate_kind: str
    aggregate_id: str
    expected_revision: int
    seen_revision: int
    first_seen_at: datetime


@dataclass(frozen=True, slots=True)
class PurgeRecord:
    """One retention run. `retained` counts the events that it kept, by reason."""

    run_id: int
    source_kind: str
    state: str
    actor: str
    started_at: datetime
    ended_at: datetime | None
    examined_count: int
    retained: Mapping[str, int]
    refusal: str | None


@dataclass(frozen=True, slots=True)
class AuditRecord:
    """One entry of the audit log. `destination` is that of its job or authorization, if it is limited to one."""

    audit_id: int
    occurred_at: datetime
    actor: str
    action: str
    subject_ref: str
    destination: str | None = None
