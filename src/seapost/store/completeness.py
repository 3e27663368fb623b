"""Completeness proofs of projections (`functions/completeness/`). `prove` and `query` need REPEATABLE READ."""

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any, Final, NamedTuple
from uuid import UUID

import psycopg
from psycopg.types.json import Jsonb

from seapost.model.delivery import UnroutedRevision
from seapost.model.delivery_set import ProjectionTarget
from seapost.store.arrays import ByteaArray, Int8Array, TextArray, UuidArray
from seapost.store.calls import call
from seapost.store.projections import AggregateKey, Gap

_PROVE: Final = "select seapost.completeness_prove_v2(%b, %b, %t, %b, %t)"
_QUERY: Final = "select seapost.completeness_query_v1(%b, %b, %t)"
_ROWS_READ: Final = """
select coalesce(sum(pg_stat_get_xact_tuples_returned(c.oid) + pg_stat_get_xact_tuples_fetched(c.oid)), 0)::bigint
from seapost.projection_tables as t join pg_catalog.pg_namespace as n on n.nspname = t.schema_name
join pg_catalog.pg_class as c on c.relnamespace = n.oid and c.relname = t.table_name where t.projection_name = %b"""
_WATCH: Final = "select seapost.completeness_watch_v1(%b, %b)"
_WAIVE: Final = "select seapost.completeness_waive_v1(%b, %b, %b, %b, %b, %b, %b)"
_REVISIONS: Final = "select * from seapost.completeness_revisions_v1(%b, %b, %b, %b, %b, %b)"
_GAPS: Final = (
    "select producer, aggregate_kind, aggregate_id, expected_revision, seen_revision from seapost.projection_gaps"
    " where projection_name = %b and projection_version = %b and resolved_at is null"
)
_PRODUCED: Final = "select * from seapost.completeness_produced_v1(%b, %b, %b::int)"
_ENVELOPES: Final = "select * from seapost.completeness_envelopes_v1(%b)"
_FORGOTTEN: Final = "select * from seapost.completeness_forgotten_v1(%b::text[])"
_ABSENT: Final = "select seapost.completeness_absent_v1(%b, %b, %b, %b)"
_IS_SETTLED: Final = "select seapost.completeness_is_archive_settled_v1(%b, %b, %b, %b)"
_ARCHIVE_READ: Final = "select from seapost.completeness_archive_read_v1(%b, %b, %b)"
_PURGED: Final = "select * from seapost.completeness_purged_v1(%b, %b)"
_ACCEPTED: Final = "select * from seapost.completeness_accepted_v2(%b, %b, %b, %b::int)"
_KNOWN: Final = "select * from seapost.completeness_known_v1(%b)"
_LOST: Final = "select seapost.completeness_lost_v1(%b, %b, %b, %b, %b, %b, %b)"
_SEEN: Final = "select seapost.completeness_seen_v1(%b, %b)"
_SET_ASIDE: Final = "select seapost.completeness_set_aside_v1(%b, %b::timestamptz)"
_LEGACY_WAIVED: Final = "select seapost.completeness_legacy_waived_v1(%b)"
_KEPT: Final = "select seapost.completeness_kept_v1(%b)"
_HOLES: Final = "select * from seapost.completeness_holes_v1(%b, %b, %b::int)"
# No type is routed to a version without a name, so this returns every type.
_REVISION_TYPES: Final = "select * from seapost.projection_unrouted_v1('', '', %b, %b, %b, %b, %b, %b::int)"


class NamedArchive(NamedTuple):
    """An archive as its database records it."""

    name: str
    location: str
    manifest_digest: bytes


class Produced(NamedTuple):
    """A producer's event, with its archive if it was purged."""

    event_id: UUID
    digest: bytes
    archive: NamedArchive | None


class IngestedEvent(NamedTuple):
    """An event from another database."""

    event_id: UUID
    event_type: str
    key: AggregateKey
    revision: int
    is_waived: bool


def prove(
    connection: psycopg.Connection[Any],
    *,
    target: ProjectionTarget,
    semantic: Mapping[str, str],
    rehash: bool,
    producers: Sequence[Mapping[str, Any]] = (),
) -> bytes:
    """Check a version's completeness and store the manifest; return its canonical bytes (ORD-05, SEC-19).

    Raises:
        WrongIsolation: the transaction is not REPEATABLE READ.
    """
    arguments = (target.name, target.version, Jsonb(dict(semantic)), rehash, Jsonb([dict(one) for one in producers]))
    [(manifest,)] = call(connection, _PROVE, arguments)
    return manifest


def query(
    connection: psycopg.Connection[Any], *, target: ProjectionTarget, semantic: Mapping[str, str] | None
) -> dict[str, Any]:
    """Compare the version with its last proof (ORD-11 to ORD-14); reads only."""
    given = None if semantic is None else Jsonb(dict(semantic))
    [(answer,)] = call(connection, _QUERY, (target.name, target.version, given))
    return answer


def watch(connection: psycopg.Connection[Any], *, target: ProjectionTarget) -> int:
    """Start maintaining checksums of the version's tables; return the number of newly tracked tables."""
    [(number,)] = call(connection, _WATCH, (target.name, target.version))
    return number


def seed(connection: psycopg.Connection[Any], *, target: ProjectionTarget) -> None:
    """Count the rows that this transaction has inserted into a new version's tables as written by its handlers."""
    call(connection, "select seapost.completeness_seed_v1(%b, %b)", (target.name, target.version))


def rows_read(connection: psycopg.Connection[Any], *, target: ProjectionTarget) -> int:
    """A counter that rises when this transaction reads rows of a registered version of the projection."""
    return call(connection, _ROWS_READ, (target.name,))[0][0]


def waive(
    connection: psycopg.Connection[Any],
    *,
    target: ProjectionTarget,
    kind: str,
    subjects: Sequence[str],
    case_id: str,
    actor: str,
    existing: Sequence[str] = (),
) -> int:
    """Let the version go without these events or archives, or without legacy rows; return the number of new waivers.

    `existing` are the revisions whose events a producer has, which are never waived; or its legacy rows.

    Raises:
        InvalidArgument: an event has been applied, or there is nothing to waive.
        SwitchUnderWay: a cutover has fixed the version's events.
    """
    arguments = (target.name, target.version, kind, TextArray(subjects), case_id, actor, TextArray(existing))
    [(number,)] = call(connection, _WAIVE, arguments)
    return number


def produced(connection: psycopg.Connection[Any], *, kinds: Sequence[str], after: UUID, limit: int) -> list[Produced]:
    """A producer's next due events of these kinds (type, space, schema version), in ID order."""
    return [_produced(*row) for row in call(connection, _PRODUCED, (TextArray(kinds), after, limit))]


def accepted(
    connection: psycopg.Connection[Any], *, target: ProjectionTarget, after: UUID, limit: int
) -> list[IngestedEvent]:
    """The next events of the version's types that came from other databases, in ID order."""
    rows = call(connection, _ACCEPTED, (target.name, target.version, after, limit))
    return [
        IngestedEvent(id_, type_, AggregateKey(*key), revision, waived) for id_, type_, *key, revision, waived in rows
    ]


def known(connection: psycopg.Connection[Any], *, event_ids: Sequence[UUID]) -> dict[UUID, bool]:
    """True for those of these events that a producer has or had, and False for those beyond its horizon."""
    return {event_id: is_own for event_id, is_own in call(connection, _KNOWN, (UuidArray(event_ids),))}  # noqa: C416


def lost(
    connection: psycopg.Connection[Any], *, target: ProjectionTarget, events: Sequence[IngestedEvent]
) -> set[UUID]:
    """Of these events, which a producer does not have, those that its own records show it has lost."""
    if not events:
        return set()
    ids, types = UuidArray(one.event_id for one in events), TextArray(one.event_type for one in events)
    keys = (TextArray(column) for column in zip(*(one.key for one in events), strict=True))
    arguments = (target.name, ids, types, *keys, Int8Array(one.revision for one in events))
    return {event_id for (event_id,) in call(connection, _LOST, arguments)}


def seen(connection: psycopg.Connection[Any], *, target: ProjectionTarget, producer: str) -> set[UUID]:
    """Events that the projection's recent proofs found in the producer's database of this name."""
    return {event_id for (event_id,) in call(connection, _SEEN, (target.name, producer))}


def set_aside(connection: psycopg.Connection[Any], *, kinds: Sequence[str], after: datetime | None) -> int:
    """How many legacy rows of these kinds, or of an unknown one, a producer has set aside since then."""
    [(number,)] = call(connection, _SET_ASIDE, (TextArray(kinds), after))
    return number


def legacy_waived(connection: psycopg.Connection[Any], *, target: ProjectionTarget) -> datetime | None:
    """When the projection last waived legacy rows."""
    [(moment,)] = call(connection, _LEGACY_WAIVED, (target.name,))
    return moment


def kept(connection: psycopg.Connection[Any], *, event_ids: Sequence[UUID]) -> set[UUID]:
    """Those of these events that a producer has not purged."""
    return {event_id for (event_id,) in call(connection, _KEPT, (UuidArray(event_ids),))}


def holes(connection: psycopg.Connection[Any], *, target: ProjectionTarget, limit: int) -> list[Gap]:
    """The revisions before the version's unapplied events, from the first one of an unknown type."""
    rows = call(connection, _HOLES, (target.name, target.version, limit))
    return [Gap(AggregateKey(producer, kind, id_), low, high) for producer, kind, id_, low, high in rows]


def open_gaps(connection: psycopg.Connection[Any], *, target: ProjectionTarget) -> list[Gap]:
    """The ranges of revisions that the version waits for."""
    rows = call(connection, _GAPS, (target.name, target.version))
    return [Gap(AggregateKey(producer, kind, id_), low, high) for producer, kind, id_, low, high in rows]


def revisions(
    connection: psycopg.Connection[Any], *, gaps: Sequence[Gap], types: Sequence[str]
) -> list[tuple[str, Produced]]:
    """A producer's events of any version of these types in the gaps, due or not, after their PRODUCER/KIND/ID/N."""
    rows = call(connection, _REVISIONS, (*_columns(gaps), TextArray(one.partition("@")[0] for one in types)))
    return [(subject, _produced(*rest)) for subject, *rest in rows]


def _produced(event_id: UUID, digest: bytes, name: str | None, location: str, manifest: bytes) -> Produced:
    return Produced(event_id, digest, None if name is None else NamedArchive(name, location, manifest))


def _columns(gaps: Sequence[Gap]) -> tuple[object, ...]:
    keys = (TextArray(column) for column in zip(*(gap.key for gap in gaps), strict=True))
    return (*keys, Int8Array(gap.expected for gap in gaps), Int8Array(gap.seen for gap in gaps))


def revision_types(connection: psycopg.Connection[Any], *, gaps: Sequence[Gap], limit: int) -> list[UnroutedRevision]:
    """A producer's events in each gap, up to the first revision that it does not know."""
    rows = call(connection, _REVISION_TYPES, (*_columns(gaps), limit))
    keys = {position: gap.key for position, gap in enumerate(gaps, start=1)}
    return [UnroutedRevision(*keys[position], revision, event_type) for position, revision, event_type in rows]


def envelopes(connection: psycopg.Connection[Any], *, event_ids: Sequence[UUID]) -> list[tuple[UUID, bytes]]:
    """Those of a producer's events that it has not purged."""
    return [(event_id, envelope) for event_id, envelope in call(connection, _ENVELOPES, (UuidArray(event_ids),))]


def forgotten(connection: psycopg.Connection[Any], *, kinds: Sequence[str] | None) -> list[NamedArchive]:
    """The archives that may hold events of these kinds, or of any, beyond the outbox's horizon."""
    given = None if kinds is None else TextArray(kinds)
    return [NamedArchive(*row) for row in call(connection, _FORGOTTEN, (given,))]


def absent(
    connection: psycopg.Connection[Any], *, target: ProjectionTarget, digests: Mapping[UUID, bytes]
) -> list[UUID]:
    """The events that this database does not hold with these digests, except waived ones."""
    arguments = (target.name, target.version, UuidArray(digests), ByteaArray(digests.values()))
    return [event_id for (event_id,) in call(connection, _ABSENT, arguments)]


def is_archive_settled(connection: psycopg.Connection[Any], *, target: ProjectionTarget, archive: NamedArchive) -> bool:
    """Whether the archive was read for the version, or is waived."""
    [(found,)] = call(connection, _IS_SETTLED, (target.name, target.version, archive.name, archive.manifest_digest))
    return found


def archive_read(connection: psycopg.Connection[Any], *, target: ProjectionTarget, archive: NamedArchive) -> None:
    """Record that this database holds every event of the archive that the version handles."""
    call(connection, _ARCHIVE_READ, (target.name, target.version, archive.manifest_digest))


def purged(connection: psycopg.Connection[Any], *, target: ProjectionTarget) -> list[NamedArchive]:
    """This database's archives with purged events that the version has yet to apply."""
    return [NamedArchive(*row) for row in call(connection, _PURGED, (target.name, target.version))]
