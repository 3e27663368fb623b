"""How old facts leave the hot tables (`functions/retention/`); every step is a transaction of its own."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Final, NamedTuple
from uuid import UUID

from seapost.database.pool import refuse_pooler
from seapost.store.calls import call, records_async

if TYPE_CHECKING:
    import psycopg

    Connection = psycopg.Connection[Any]

FIRST: Final = UUID(int=0)

_STATUS: Final = (
    "select source_kind, partition_count, ahead_count, ahead_wanted, floor_at, due_border, due_at, behind_events,"
    " behind_seconds from seapost.retention_status_v1()"
)
_SETTINGS: Final = (
    "select partition_days, ahead_count, keep_days, receipt_days, decided_by, decided_at"
    " from seapost.retention_settings"
)
_SET: Final = "select seapost.retention_set_v1(%b::int, %b::int, %b::int, %b::int, %b)"
_LEAD: Final = "select seapost.retention_lead_v1()"
_EXTEND: Final = "select seapost.retention_extend_v1(%b, %b::int)"
_BEGIN: Final = "select seapost.retention_begin_v1(%b, %b)"
_EXAMINE: Final = "select seapost.retention_examine_v1(%b::int, %b::int)"
_LEAVE: Final = "select seapost.retention_leave_v1(%b::int, %b::int)"
_DROP: Final = "select seapost.retention_drop_v1(%b::int)"
_LOOK: Final = "select reason, event_count, event_ids from seapost.retention_look_v1(%b, %b, %b, %b::int)"
_REFUSAL: Final = "select seapost.retention_refusal_v1(%b::bigint, %t::jsonb)"
_RUN: Final = (
    "select run_id, source_kind, border, state, examined_count, stay_counts, manifest_digests"
    " from seapost.retention_runs where run_id = %b::int"
)
_RETAINED: Final = (
    "select event_id, reason from seapost.retained_events where source_kind = %b order by event_id limit %b::int"
)
_HOLD: Final = "select seapost.retention_hold_v1(%b, %b, %b, %b, %b::uuid, %b::timestamptz, %b, %b)"
_RELEASE: Final = "select seapost.retention_release_v1(%b::int, %b, %b)"
_HOLDS: Final = (
    "select hold_id, scope, event_type, aggregate_kind, aggregate_id, event_id, reason, placed_by, placed_at,"
    " hold_until, released_by, released_at, is_active from seapost.legal_holds where is_active or %b order by hold_id"
)
_RECEIPTS: Final = "select seapost.retention_receipts_v1(%b, %b, %b::int, %b)"


@dataclass(frozen=True, slots=True)
class SourceStatus:
    """The partitions of one source, and how far retention is behind.

    Attributes:
        floor_at: archived events from before have left, but for those that had to stay; None when none has left.
        due_border: what the next removal takes lies below; None when nothing is old enough.
        behind_events: as the server estimates.
    """

    source_kind: str
    partition_count: int
    ahead_count: int
    ahead_wanted: int
    floor_at: datetime | None
    due_border: UUID | None
    due_at: datetime | None
    behind_events: int
    behind_seconds: float


class Decided(NamedTuple):
    """What governance decided about the time that facts stay (RET-02)."""

    partition_days: int
    ahead_count: int
    keep_days: int
    receipt_days: int
    decided_by: str
    decided_at: datetime


class Run(NamedTuple):
    """One removal, as recorded."""

    run_id: int
    source_kind: str
    border: UUID
    state: str
    examined_count: int
    stay_counts: dict[str, int]
    manifest_digests: list[bytes]

    @property
    def border_at(self) -> datetime:
        """The moment that the border begins with."""
        return datetime.fromtimestamp((self.border.int >> 80) / 1000, UTC)


class Look(NamedTuple):
    """Events of one page that would stay for a reason; under the empty reason, all of it and its last event."""

    reason: str
    event_count: int
    event_ids: list[UUID]


class Hold(NamedTuple):
    """One legal hold."""

    hold_id: int
    scope: str
    event_type: str | None
    aggregate_kind: str | None
    aggregate_id: str | None
    event_id: UUID | None
    reason: str
    placed_by: str
    placed_at: datetime
    hold_until: datetime | None
    released_by: str | None
    released_at: datetime | None
    is_active: bool


@dataclass(frozen=True, slots=True)
class Held:
    """What a hold names: nothing at all is everything; else one event type, one aggregate or one event."""

    event_type: str | None = None
    aggregate: tuple[str, str] | None = None
    event_id: UUID | None = None

    @property
    def scope(self) -> str:
        """The word for it; the database refuses a mixture."""
        if self.event_id is not None:
            return "event"
        if self.aggregate is not None:
            return "aggregate"
        return "everything" if self.event_type is None else "event_type"


def status(connection: Connection) -> list[SourceStatus]:
    """How each source stands."""
    return [SourceStatus(*row) for row in call(connection, _STATUS)]


async def status_async(connection: psycopg.AsyncConnection[Any]) -> list[SourceStatus]:
    """Asynchronous twin of `status`."""
    return await records_async(connection, SourceStatus, _STATUS)


def settings(connection: Connection) -> Decided:
    """What was decided."""
    [row] = call(connection, _SETTINGS)
    return Decided(*row)


def set_(
    connection: Connection, *, partition_days: int, ahead_count: int, keep_days: int, receipt_days: int, actor: str
) -> None:
    """Record what was decided.

    Raises:
        ReceiptsTooShort: receipts would not outlive the last possible delivery of their events.
    """
    _ = call(connection, _SET, (partition_days, ahead_count, keep_days, receipt_days, actor))


def lead(connection: Connection) -> bool:
    """Become the one session that runs retention here; False when another one does."""
    refuse_pooler(connection.info.backend_pid, call(connection, "select pg_backend_pid()")[0][0])
    [(answer,)] = call(connection, _LEAD)
    return answer


def extend(connection: Connection, source_kind: str, *, wait_milliseconds: int) -> bool:
    """Take one step towards enough partitions ahead; True when there are."""
    [(answer,)] = call(connection, _EXTEND, (source_kind, wait_milliseconds))
    return answer


def begin(connection: Connection, source_kind: str, *, actor: str) -> int | None:
    """Open the next removal, or find the one that was begun; None when nothing is old enough."""
    [(run_id,)] = call(connection, _BEGIN, (source_kind, actor))
    return run_id


def examine(connection: Connection, run_id: int, *, limit: int) -> str:
    """Look at the next events of a removal; its state afterwards."""
    [(state,)] = call(connection, _EXAMINE, (run_id, limit))
    return state


def files(connection: Connection, run_id: int) -> list[tuple[str, str, str, list[str]]]:
    """The archives that a purge relies on: each one's name, location, manifest digest and the files concerned."""
    return call(connection, "select * from seapost.retention_files_v1(%b::int)", (run_id,))


def leave(connection: Connection, run_id: int, *, wait_milliseconds: int) -> bool:
    """Exchange the partitions; False when it must be examined again.

    Raises:
        EventsStay: refused.
    """
    [(answer,)] = call(connection, _LEAVE, (run_id, wait_milliseconds))
    return answer


def drop(connection: Connection, run_id: int) -> int:
    """Drop one table that was taken out; how many are left."""
    [(left,)] = call(connection, _DROP, (run_id,))
    return left


def look(connection: Connection, source_kind: str, border: UUID, *, after: UUID, limit: int) -> list[Look]:
    """What a removal would find in the next page; changes nothing."""
    return [Look(*row) for row in call(connection, _LOOK, (source_kind, border, after, limit))]


def refusal(connection: Connection, examined: int, stay_counts: str) -> str | None:
    """Why a removal with these counts (as JSON) would be refused."""
    [(text,)] = call(connection, _REFUSAL, (examined, stay_counts))
    return text


def run(connection: Connection, run_id: int) -> Run:
    """The record of a removal."""
    [row] = call(connection, _RUN, (run_id,))
    return Run(*row)


def retained(connection: Connection, source_kind: str, *, limit: int) -> list[tuple[UUID, str]]:
    """Events that could not leave with the last removal, and why."""
    return [(event_id, reason) for event_id, reason in call(connection, _RETAINED, (source_kind, limit))]


def hold(connection: Connection, held: Held, *, until: datetime | None, reason: str, actor: str) -> int:
    """Place a legal hold; its number."""
    kind, identity = held.aggregate or (None, None)
    [(hold_id,)] = call(
        connection, _HOLD, (held.scope, held.event_type, kind, identity, held.event_id, until, reason, actor)
    )
    return hold_id


def release(connection: Connection, hold_id: int, *, reason: str, actor: str) -> None:
    """Release a legal hold."""
    _ = call(connection, _RELEASE, (hold_id, reason, actor))


def holds(connection: Connection, *, all_: bool) -> list[Hold]:
    """The holds that bind now, or every one there ever was."""
    return [Hold(*row) for row in call(connection, _HOLDS, (all_,))]


def delete_receipts(connection: Connection, name: str, version: str, *, limit: int, actor: str) -> int:
    """Delete the next receipts of a retired projection version; how many.

    Raises:
        ReceiptsStay: refused.
    """
    [(number,)] = call(connection, _RECEIPTS, (name, version, limit, actor))
    return number
