"""Backfills events from a legacy outbox table, in many short transactions (`functions/bootstrap/`)."""

import json
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from typing import Any, Final, NamedTuple
from uuid import UUID

import psycopg

from seapost.store.arrays import ByteaArray, TextArray, TimestampArray
from seapost.store.calls import Row, call

_BEGIN: Final = "select seapost.bootstrap_begin_v1(%b, %b, %b, %b, %b)"
_TAKE: Final = "select * from seapost.bootstrap_take_v1(%b::int, %b, %b, %b, %b)"
_MOVE: Final = "select seapost.bootstrap_move_v1(%b::int, %b)"
_COMPARE: Final = "select * from seapost.bootstrap_compare_v1(%b::int, %b, %b)"
_STORED: Final = "select * from seapost.bootstrap_stored_v1(%b::int, %b)"
_FINISH: Final = "select seapost.bootstrap_finish_v2(%b::int, %b, %b::bigint, %b::bigint, %b, %b::text::jsonb)"
_UNDELIVERED: Final = "select * from seapost.bootstrap_undelivered_v1(%b::int, %b)"
_REUSED: Final = (
    "select count(*) over (), legacy_key, aggregate_kind, aggregate_id, revision"
    " from seapost.bootstrap_reused_revisions_v1(%b::int, %b, %b, %b, %b, %b::bigint[])"
    " where is_quarantined = %b order by legacy_key limit %b"
)
_HELD: Final = (
    "select g.key from unnest(%b::uuid[], %b, %b, %b, %b, %b::bigint[]) as g"
    " (event_id, key, producer, kind, id, number)"
    " where seapost.bootstrap_revision_holder_v1(g.producer, g.kind, g.id, g.number, g.event_id) is not null"
)
_CONFLICTING: Final = (
    "select legacy_key, classification from seapost.outbox_bootstrap_quarantine where source_name = %b"
    " and classification not in ('digest_conflict', 'identity_conflict')"
)
_MIGRATIONS: Final = (
    "select migration_id, source_name, source_table, delivery_set_version, started_at, cursor_key, moved_at,"
    " evidence, evidence_sha256, evidence_at from seapost.bootstrap_migrations order by migration_id"
)
_OUTCOMES: Final = "select outcome, count(*) from seapost.bootstrap_rows where migration_id = %b::int group by outcome"
_CLASSES: Final = (
    "select classification, count(*) from seapost.outbox_bootstrap_quarantine where source_name = %b"
    " group by classification"
)
_DEFINITIONS: Final = (
    "select delivery_set_version, delivery_set_definition_digest, status, candidate from seapost.delivery_set_versions"
)
_CLAIM: Final = (
    "select case when pg_catalog.pg_backend_pid() = %b::int and not %b then pg_catalog.pg_try_advisory_lock(k.key)"
    " else pg_catalog.pg_try_advisory_xact_lock(k.key) end"
    " from pg_catalog.hashtextextended('seapost.bootstrap/' || %b::text, 0) as k (key)"
)

Revision = tuple[str, str, str, int]
"""Producer, aggregate kind, aggregate ID and revision."""


class Migration(NamedTuple):
    """The backfill of one legacy outbox; `evidence` is its latest evidence document, as canonical bytes."""

    migration_id: int
    source_name: str
    source_table: str
    delivery_set_version: str
    started_at: datetime
    cursor_key: str | None
    moved_at: datetime
    evidence: bytes | None
    evidence_sha256: str | None
    evidence_at: datetime | None


class Definition(NamedTuple):
    """A registered delivery set; `candidate` is the canonical bytes that its digest covers."""

    version: str
    digest: str
    status: str
    candidate: bytes


def claim(connection: psycopg.Connection[Any], *, source_name: str) -> bool:
    """Try to take the backfill's lock until the session ends, or behind a pooler until the transaction does."""
    is_declared = getattr(connection, "is_pooled", False)
    [(granted,)] = call(connection, _CLAIM, (connection.info.backend_pid, is_declared, source_name))
    return granted


def definitions(connection: psycopg.Connection[Any]) -> list[Definition]:
    """Every registered delivery set."""
    return [Definition(*row) for row in call(connection, _DEFINITIONS)]


def begin(
    connection: psycopg.Connection[Any],
    *,
    source_name: str,
    source_table: str,
    candidate: bytes,
    source_release: str,
    actor: str,
) -> int:
    """Register the bootstrap definition and return the migration's ID, also if it has already begun.

    Raises:
        DeliverySetConflict: the delivery set version is in use.
        InvalidDeliverySet: a destination did not exist before.
    """
    [(migration_id,)] = call(connection, _BEGIN, (source_name, source_table, candidate, source_release, actor))
    return migration_id


def take(
    connection: psycopg.Connection[Any],
    *,
    migration_id: int,
    keys: Sequence[str],
    legacy_ids: Sequence[str | None],
    envelopes: Sequence[bytes],
    published_at: Sequence[datetime | None],
) -> dict[str, str]:
    """Insert historical events or compare them with stored ones; return the error class of each rejected row.

    Raises:
        BackPressure: half of a destination's watermark is reached.
    """
    arguments = (
        migration_id,
        TextArray(keys),
        TextArray(legacy_ids),
        ByteaArray(envelopes),
        TimestampArray(published_at),
    )
    return dict(call(connection, _TAKE, arguments))  # pyright: ignore[reportArgumentType] - rows of two texts


def move(connection: psycopg.Connection[Any], *, migration_id: int, key: str | None) -> None:
    """Save the key from which the backfill resumes."""
    call(connection, _MOVE, (migration_id, key))


def compare(
    connection: psycopg.Connection[Any], *, migration_id: int, digests: Mapping[str, bytes]
) -> tuple[int, list[str]]:
    """Compare digests with the stored events; return the number of matches and the keys of the mismatches.

    Args:
        digests: by key; empty if no envelope could be built for the row.
    """
    arguments = (migration_id, TextArray(digests), ByteaArray(digests.values()))
    [(passed, failed)] = call(connection, _COMPARE, arguments)
    return passed, failed


def stored(connection: psycopg.Connection[Any], *, migration_id: int, keys: Sequence[str]) -> dict[str, bytes]:
    """The stored envelopes of legacy rows, by key."""
    return dict(call(connection, _STORED, (migration_id, TextArray(keys))))  # pyright: ignore[reportArgumentType]


def finish(
    connection: psycopg.Connection[Any],
    *,
    migration_id: int,
    version: str,
    passed: int,
    failed: int,
    actor: str,
    accepted: Sequence[Mapping[str, object]] = (),
) -> bytes:
    """Write and return the evidence; if nothing has changed, return the previous evidence.

    Raises:
        InvalidArgument: the golden run has not passed for every event.
    """
    [(evidence,)] = call(connection, _FINISH, (migration_id, version, passed, failed, actor, json.dumps(accepted)))
    return evidence


def undelivered(
    connection: psycopg.Connection[Any], migration_id: int, destination: str | None
) -> dict[tuple[str, str], int]:
    """The numbers of imported events without a delivery to a destination, or to any, by type and schema version."""
    return {(kind, schema): rows for kind, schema, rows in call(connection, _UNDELIVERED, (migration_id, destination))}


def conflicting(connection: psycopg.Connection[Any], migration: Migration) -> dict[str, str]:
    """The error class, by key, of quarantined rows, except those whose event ID is already in the outbox."""
    return {row[0]: row[1] for row in call(connection, _CONFLICTING, (migration.source_name,))}


def reused_revisions(
    connection: psycopg.Connection[Any],
    migration_id: int,
    refused: Mapping[str, Revision],
    *,
    is_quarantined: bool,
    limit: int,
) -> tuple[int, list[Row]]:
    """Count the rows whose revision another event has; also return key, kind, ID and revision of the first ones.

    Args:
        refused: the revisions of quarantined rows, by key.
    """
    rows = call(connection, _REUSED, (migration_id, *_columns(refused), is_quarantined, limit))
    return rows[0][0] if rows else 0, [row[1:] for row in rows]


def held(connection: psycopg.Connection[Any], revisions: Mapping[str, Revision], event_ids: Iterable[UUID]) -> set[str]:
    """The keys of rows whose revision belongs to a stored event with another ID."""
    return {key for (key,) in call(connection, _HELD, (TextArray(map(str, event_ids)), *_columns(revisions)))}


def _columns(revisions: Mapping[str, Revision]) -> list[TextArray]:
    """The keys, then each part of the revisions."""
    return [TextArray(revisions), *(TextArray(str(one[part]) for one in revisions.values()) for part in range(4))]


def migrations(connection: psycopg.Connection[Any]) -> list[Migration]:
    """Every backfill in this database, in order of start."""
    return [Migration(*row) for row in call(connection, _MIGRATIONS)]


def counts(connection: psycopg.Connection[Any], migration: Migration) -> dict[str, int]:
    """The numbers of imported rows, of duplicates, and of quarantined rows by error class."""
    found: dict[str, int] = dict(call(connection, _OUTCOMES, (migration.migration_id,)))  # pyright: ignore[reportArgumentType]
    found.pop("set_aside", None)
    return found | dict(call(connection, _CLASSES, (migration.source_name,)))  # pyright: ignore[reportArgumentType]
