"""The steps of a projection cutover (`functions/projection/cutover_*.sql`); each runs in its own transaction."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta
from typing import TYPE_CHECKING, Any, Final, NamedTuple
from uuid import UUID

import psycopg

from seapost.store.arrays import TextArray, UuidArray
from seapost.store.calls import call

if TYPE_CHECKING:
    from seapost.model.delivery_set import ProjectionTarget

_BEGIN: Final = "select seapost.projection_cutover_begin_v1(%b, %b, %b, %b, %b, %b)"
_FREEZE: Final = "select * from seapost.projection_cutover_freeze_v1(%b, %b, %b::int)"
_EXTEND: Final = "select seapost.projection_cutover_extend_v1(%b, %b)"
_STOP_ACTIVE: Final = "select seapost.projection_cutover_stop_active_v1(%b, %b)"
_SWITCH: Final = "select seapost.projection_cutover_switch_v1(%b, %b, %b, %b, %b)"
_ACTIVATED: Final = "select seapost.projection_cutover_activated_v1(%b, %b, %b)"
_FINISH: Final = "select seapost.projection_cutover_finish_v1(%b, %b, %b)"
_ABANDON: Final = "select seapost.projection_cutover_abandon_v1(%b, %b, %b)"
_RETIRE: Final = "select seapost.projection_retire_v1(%b, %b, %b, %b)"
_UNDER_WAY: Final = (
    "select token, from_version, to_version, phase, producers, activated from seapost.projection_switches"
    " where projection_name = %b and producers is not null"
)
_LAST_OUTCOME: Final = (
    "select phase from seapost.projection_switches where projection_name = %b order by moved_at desc limit 1"
)
_DIGEST: Final = (
    "select pg_catalog.decode(delivery_set_definition_digest, 'hex') from seapost.delivery_set_versions"
    " where delivery_set_version = %b"
)
_CURRENT: Final = "select seapost.projection_current(%b)"
_APPLIED_BY_CURRENT: Final = (
    "select coalesce(sum(applied_count), 0)::bigint from seapost.projection_versions"
    " where projection_name = %b and is_current"
)
_IS_FOLLOWED: Final = (
    "select exists (select from seapost.projection_versions"
    " where projection_name = %b and projection_version = %b and followed_until > pg_catalog.clock_timestamp())"
)
_APPLIED: Final = "select * from seapost.projection_applied_v1(%b, %b)"


class Frozen(NamedTuple):
    """The cutover snapshot: the claim that may catch up to it, and how many of its events are not yet applied."""

    claim_token: UUID
    rest: int


class UnderWay(NamedTuple):
    """A cutover in progress."""

    token: UUID
    from_version: str
    to_version: str
    phase: str
    producers: list[str]
    activated: list[str]


def begin(
    connection: psycopg.Connection[Any],
    *,
    target: ProjectionTarget,
    delivery_set_version: str | None,
    definition_digest: bytes | None,
    producers: Sequence[str],
    actor: str,
) -> UUID:
    """Begin a cutover, or resume an identical one; return its token.

    Raises:
        WrongPhase: another cutover of the projection is in progress.
        NotReady: the version or the delivery set is not ready for it.
    """
    arguments = (
        target.name,
        target.version,
        delivery_set_version,
        definition_digest,
        TextArray(producers),
        actor,
    )
    [(token,)] = call(connection, _BEGIN, arguments)
    return token


def freeze(connection: psycopg.Connection[Any], *, name: str, token: UUID, rest_max: int) -> Frozen:
    """Fix the set of events that the new version must apply, in one snapshot, and bind a new claim to it (ORD-16)."""
    [row] = call(connection, _FREEZE, (name, token, rest_max))
    return Frozen(*row)


def extend(connection: psycopg.Connection[Any], *, name: str, token: UUID) -> int:
    """Add the earlier events that those of the frozen set may wait for; return how many."""
    [(added,)] = call(connection, _EXTEND, (name, token))
    return added


def stop_active(connection: psycopg.Connection[Any], *, name: str, token: UUID) -> None:
    """End the shadow claim, then stop and drain the outgoing version (ORD-17)."""
    call(connection, _STOP_ACTIVE, (name, token))


def switch(
    connection: psycopg.Connection[Any],
    *,
    name: str,
    token: UUID,
    manifest_digest: bytes,
    rollback: timedelta,
    actor: str,
) -> bytes:
    """Make the new version active; return the readiness proof (SET-30)."""
    [(proof,)] = call(connection, _SWITCH, (name, token, manifest_digest, rollback, actor))
    return proof


def activated(connection: psycopg.Connection[Any], *, name: str, token: UUID, producer: str) -> None:
    """Record that another producer's database has activated the delivery set (AMB-03)."""
    call(connection, _ACTIVATED, (name, token, producer))


def finish(connection: psycopg.Connection[Any], *, name: str, token: UUID, actor: str) -> None:
    """End a cutover once every producer has activated the delivery set."""
    call(connection, _FINISH, (name, token, actor))


def abandon(connection: psycopg.Connection[Any], *, name: str, token: UUID, actor: str) -> None:
    """Cancel a cutover whose new version is not yet active."""
    call(connection, _ABANDON, (name, token, actor))


def retire(connection: psycopg.Connection[Any], *, target: ProjectionTarget, confirmed: str, actor: str) -> None:
    """Retire a draining version; `confirmed` names who confirmed that other producers have no deliveries for it."""
    call(connection, _RETIRE, (target.name, target.version, confirmed, actor))


def under_way(connection: psycopg.Connection[Any], *, name: str) -> UnderWay | None:
    """The projection's cutover in progress, if any."""
    rows = call(connection, _UNDER_WAY, (name,))
    return UnderWay(*rows[0]) if rows else None


def was_abandoned(connection: psycopg.Connection[Any], *, name: str) -> bool:
    """Whether the projection's latest cutover was abandoned."""
    return call(connection, _LAST_OUTCOME, (name,)) == [("abandoned",)]


def current(connection: psycopg.Connection[Any], *, name: str) -> str | None:
    """The version that currently serves reads."""
    [(version,)] = call(connection, _CURRENT, (name,))
    return version


def applied_by_current(connection: psycopg.Connection[Any], *, name: str) -> int:
    """How many events the version that serves reads has applied."""
    [(count,)] = call(connection, _APPLIED_BY_CURRENT, (name,))
    return count


def is_followed(connection: psycopg.Connection[Any], *, target: ProjectionTarget) -> bool:
    """Whether a process that serves this version beside another one holds the lease to follow it."""
    [(found,)] = call(connection, _IS_FOLLOWED, (target.name, target.version))
    return found


def applied(connection: psycopg.Connection[Any], *, name: str, event_ids: Sequence[UUID]) -> tuple[str | None, bool]:
    """The version that currently serves reads, and whether it has applied all of these events (F41)."""
    rows = call(connection, _APPLIED, (name, UuidArray(event_ids)))
    return (rows[0][0], rows[0][1]) if rows else (None, False)


def definition_digest(connection: psycopg.Connection[Any], *, delivery_set_version: str) -> bytes | None:
    """The digest of a registered delivery set; None when there is none."""
    rows = call(connection, _DIGEST, (delivery_set_version,))
    return rows[0][0] if rows else None
