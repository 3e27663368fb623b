"""Feeds a projection version from stored events instead of deliveries (`functions/projection/`, AMB-39)."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta
from typing import TYPE_CHECKING, Any, Final, NamedTuple
from uuid import UUID

import psycopg

from seapost.store.arrays import UuidArray
from seapost.store.calls import call

if TYPE_CHECKING:
    from seapost.model.delivery_set import ProjectionTarget

FIRST: Final = UUID(int=0)
"""Sorts before every event ID."""

_CLAIM: Final = "select seapost.projection_claim_v1(%b, %b, %b)"
_FOLLOW: Final = "select seapost.projection_follow_v1(%b, %b, %b, %b)"
_PAUSE: Final = "select seapost.projection_pause_v1(%b, %b, %b)"
_FEED: Final = "select * from seapost.projection_feed_v1(%b, %b, %b, %b, %b::int, %b::int, %b::int, %b)"
_FETCHED: Final = "select from seapost.projection_fetched_v1(%b, %b, %b::boolean, %b)"
_NEWEST: Final = "select seapost.projection_newest_v1()"
_LEFT_OVER: Final = "select * from seapost.projection_left_over_v1(%b, %b, %b::uuid, %b)"
_HELD_AFTER: Final = "select seapost.projection_held_after_v1(%b, %b)"
_MISSING: Final = "select seapost.projection_missing_v1(%b, %b, %b, %b)"
_PROGRESS: Final = "select seapost.projection_progress_v1(%b, %b, %b, %b, %b::bigint, %b::bigint, %b)"
_STALL: Final = "select seapost.projection_stall_v1(%b, %b, %b, %b, %b)"
_EXPECTED: Final = "select seapost.projection_expected_v1(%b, %b)"
_MAY_APPEND: Final = "select pg_catalog.has_function_privilege('seapost.outbox_append_v1(bytea[])', 'execute')"
_IS_SINGLE_ROLE: Final = (
    "select pg_catalog.pg_get_userbyid(nspowner) <> 'seapost_owner' from pg_catalog.pg_namespace"
    " where nspname = 'seapost'"
)
_HAS_APPENDED: Final = (
    "select exists (select from pg_catalog.pg_locks where pid = pg_catalog.pg_backend_pid()"
    " and relation = 'seapost.event'::regclass and mode = 'RowExclusiveLock')"
)
_APPLIED: Final = (
    "select coalesce(sum(applied_count), 0)::bigint from seapost.projection_versions"
    " where projection_name = %b and projection_version = %b"
)


class SourceEvent(NamedTuple):
    """A stored event: its canonical bytes and their stored digest."""

    event_id: UUID
    envelope: bytes
    digest: bytes


class FeedShard(NamedTuple):
    """One feeder's shard: the aggregates that hash to `number` of `slots`."""

    number: int
    slots: int


def claim(connection: psycopg.Connection[Any], *, target: ProjectionTarget, actor: str) -> UUID:
    """Start or take over the shadow claim of a version; return its token.

    Raises:
        InvalidArgument: the version is not registered here, or is retired.
        SwitchUnderWay: a cutover holds the claim.
    """
    [(token,)] = call(connection, _CLAIM, (target.name, target.version, actor))
    return token


def follow(
    connection: psycopg.Connection[Any], *, target: ProjectionTarget, follower: UUID, lease: timedelta
) -> UUID | None:
    """Take or renew the lease to follow a version; return the claim's token, or None if it is not this one's turn."""
    [(token,)] = call(connection, _FOLLOW, (target.name, target.version, follower, lease))
    return token


def pause(connection: psycopg.Connection[Any], *, target: ProjectionTarget, actor: str) -> None:
    """End the shadow claim of a version. No transaction under it is in flight afterwards."""
    call(connection, _PAUSE, (target.name, target.version, actor))


def feed(
    connection: psycopg.Connection[Any],
    *,
    target: ProjectionTarget,
    token: UUID,
    after: UUID,
    limit: int,
    slot: FeedShard,
    is_bounded: bool = False,
) -> list[SourceEvent]:
    """The next unpurged events for which this version has no receipt, in ID order.

    Raises:
        ClaimFenced: the claim was taken over or paused.
    """
    arguments = (target.name, target.version, token, after, limit, slot.number, slot.slots, is_bounded)
    return [SourceEvent(*row) for row in call(connection, _FEED, arguments)]


def newest(connection: psycopg.Connection[Any]) -> UUID:
    """The highest ID among this database's events, accepted ones included."""
    [(found,)] = call(connection, _NEWEST, ())
    return found


def left_over(
    connection: psycopg.Connection[Any], *, target: ProjectionTarget, through: UUID | None, is_fetched: bool
) -> tuple[int, UUID | None]:
    """How many due events the version lacks that its feed leaves out, and the last of them."""
    [(count, last)] = call(connection, _LEFT_OVER, (target.name, target.version, through, is_fetched))
    return count, last


def fetched(
    connection: psycopg.Connection[Any], *, target: ProjectionTarget, is_whole: bool | None, through: UUID
) -> None:
    """Record a fetch from the version's producers in other databases; None if it goes without any."""
    call(connection, _FETCHED, (target.name, target.version, is_whole, through))


def held_after(connection: psycopg.Connection[Any], *, target: ProjectionTarget) -> UUID | None:
    """Where the version's feed ends until the next fetch, if some of its types are not delivered."""
    [(found,)] = call(connection, _HELD_AFTER, (target.name, target.version))
    return found


def missing(
    connection: psycopg.Connection[Any],
    *,
    target: ProjectionTarget,
    token: UUID,
    event_ids: Sequence[UUID],
) -> set[UUID]:
    """The given events for which the version has no receipt.

    Raises:
        ClaimFenced: the claim was taken over or paused.
    """
    arguments = (target.name, target.version, token, UuidArray(event_ids))
    return {event_id for (event_id,) in call(connection, _MISSING, arguments)}


def progress(
    connection: psycopg.Connection[Any],
    *,
    target: ProjectionTarget,
    token: UUID,
    cursor: UUID | None,
    applied: int,
    expected: int | None = None,
    is_caught_up: bool = False,
) -> str:
    """Record rebuild progress and return the version's state. `cursor` is None at the end of a pass."""
    arguments = (target.name, target.version, token, cursor, applied, expected, is_caught_up)
    [(state,)] = call(connection, _PROGRESS, arguments)
    return state


def stall(
    connection: psycopg.Connection[Any], *, target: ProjectionTarget, token: UUID, event_id: UUID, reason: str
) -> None:
    """Record the event that blocks the feed (F40)."""
    call(connection, _STALL, (target.name, target.version, token, event_id, reason))


def expected(connection: psycopg.Connection[Any], *, target: ProjectionTarget) -> int:
    """The total number of source events that the version must apply."""
    [(number,)] = call(connection, _EXPECTED, (target.name, target.version))
    return number


def applied(connection: psycopg.Connection[Any], *, target: ProjectionTarget) -> int:
    """The number of events that the version has applied, according to its summary."""
    [(number,)] = call(connection, _APPLIED, (target.name, target.version))
    return number


def is_single_role(connection: psycopg.Connection[Any]) -> bool:
    """Whether the database is in single-role mode, where every session may append."""
    [(found,)] = call(connection, _IS_SINGLE_ROLE)
    return found


def has_appended(connection: psycopg.Connection[Any]) -> bool:
    """Whether the open transaction has written to the event table."""
    [(found,)] = call(connection, _HAS_APPENDED)
    return found


def may_append(connection: psycopg.Connection[Any]) -> bool:
    """Whether the session's role could append events, which a replay must never do (F39)."""
    [(found,)] = call(connection, _MAY_APPEND)
    return found
