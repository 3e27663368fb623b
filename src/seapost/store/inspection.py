"""Bounded reads for the operator client: event search, quarantine groups, routes, projections, retention and audit."""

from datetime import datetime
from typing import Any, Final, NamedTuple
from uuid import UUID

from psycopg import AsyncConnection

from seapost.model.inspection import (
    AuditRecord,
    DatabaseSection,
    EventSummary,
    GapRecord,
    ProjectionRecord,
    PurgeRecord,
    QuarantineGroup,
    RouteRecord,
    RouteVersion,
)
from seapost.model.task_names import stored_type
from seapost.store.archive import ArchiveRecord
from seapost.store.calls import call_async, records_async
from seapost.store.retention import Decided, Hold
from seapost.store.status import COUNT_CEILING, PAGE_LIMIT_MAX, DeliveryRecord

Connection = AsyncConnection[Any]

_SUMMARIES: Final = """
select e.* from unnest(%s::uuid[]) as u (event_id) cross join lateral (
    select event_id, event_type, aggregate_kind, aggregate_id, aggregate_revision, created_at, state, correlation_id
    from seapost.outbox_event_summaries as s where s.event_id = u.event_id limit 1) as e
order by e.event_id desc"""
_GROUPS: Final = """
select destination, reason, count(*), count(*) filter (where acknowledged_at is null) as unreviewed,
       min(quarantined_at) as first_at, max(quarantined_at) as last_at, sum(count(*)) over () >= %s as is_capped
from (select destination, reason, quarantined_at, acknowledged_at from seapost.outbox_quarantine
      order by quarantined_at desc limit %s) as q
group by destination, reason order by count(*) desc, destination, reason"""
_GROUP_SIZE: Final = """
select count(*) from (select from seapost.outbox_quarantine
                      where destination = %s and reason = %s and quarantined_at < %s limit %s) as q"""
_GROUP_TYPES: Final = """
select coalesce((select event_type from seapost.outbox_event_summaries where event_id = q.event_id), '(archived)'),
       count(*)
from (select event_id from seapost.outbox_quarantine where destination = %s and reason = %s and quarantined_at < %s
      order by quarantined_at desc limit %s) as q
group by 1 order by 2 desc, 1"""
_PROJECTIONS: Final = """
select v.projection_name, v.projection_version, v.state, v.is_current, v.applied_count, v.last_applied_at, v.open_gaps,
       v.oldest_gap_at, v.stalled_event_id, v.stalled_reason, r.applied_count, r.expected_count, r.started_at,
       r.moved_at, r.finished_at, c.result, c.evaluated_at, v.registered_at
from seapost.projection_versions as v
left join seapost.projection_rebuilds as r using (projection_name, projection_version)
left join lateral (
    select c.result, c.evaluated_at from seapost.completeness_snapshots as c
    where c.projection_name = v.projection_name and c.projection_version = v.projection_version
      and c.candidate_sha256 is null
    order by c.evaluated_at desc limit 1) as c on true
order by v.state = 'retired', v.projection_name, v.registered_at desc limit %s"""
_GAPS: Final = """
select producer, aggregate_kind, aggregate_id, expected_revision, seen_revision, first_seen_at
from seapost.projection_gaps
where projection_name = %s and projection_version = %s and resolved_at is null
  and (first_seen_at, producer, aggregate_kind, aggregate_id, expected_revision) > (%s, %s, %s, %s, %s)
order by first_seen_at, producer, aggregate_kind, aggregate_id, expected_revision limit %s"""
ENVELOPES: Final = """
select e.* from unnest(%s::uuid[]) as u (event_id) cross join lateral (
    select event_id, event_envelope from seapost.outbox_events as o where o.event_id = u.event_id limit 1) as e"""
UNUSED_FEATURES: Final = """
select 'projections' where not exists (select from seapost.projection_versions)
    and not exists (select from seapost.delivery_set_members where projection_name is not null)
union all select 'archives' where not exists (select from seapost.archives)
union all select 'retention' from seapost.retention_settings where decided_by = 'default'
    and not exists (select from seapost.retention_runs) and not exists (select from seapost.legal_holds)"""
PROJECTION_BACKLOG: Final = """
select count(failure_count), count(*) filter (where failure_count > 0), (
    select count(*) from (select from seapost.outbox_quarantine where destination in (
        select destination from seapost.delivery_set_members
        where status = 'active' and (projection_name, projection_version) = (v.name, v.version)) limit v.ceiling) as q)
from (values (%s::text, %s::text, %s::int)) as v (name, version, ceiling) left join lateral (
    select failure_count from seapost.projection_backlog
    where (projection_name, projection_version) = (v.name, v.version) limit v.ceiling) as b on true
group by v.name, v.version, v.ceiling"""
REQUIRES_APPROVAL: Final = "select requires_approval from seapost.redelivery_settings"


class StoredReceipt(NamedTuple):
    """The result of `inbox_lookup_v1`."""

    candidate: bytes | None
    committed_at: datetime | None
    is_expected: bool


async def search(
    connection: Connection,
    low: UUID,
    before: UUID,
    *,
    key: str | None,
    event_type: str | None,
    correlation_id: str | None,
    acknowledged: tuple[str | None, datetime | None],
    scan: int,
    limit: int,
    narrowing: str | None = None,
) -> tuple[list[UUID], UUID | None]:
    """The matches among the `scan` events below `before`, and the last ID examined, or None at the end.

    `acknowledged` is by which destination, and since when.
    """
    query = "select * from seapost.outbox_search_v2(%s, %s, %s, %s, %s, %s, %s, %s::int, %s::int, %s::jsonb)"
    arguments = low, before, key, event_type and stored_type(event_type), correlation_id, *acknowledged
    return (await call_async(connection, query, (*arguments, scan, limit, narrowing)))[0]


async def summaries(connection: Connection, event_ids: list[UUID]) -> list[EventSummary]:
    """These events, newest first."""
    return await records_async(connection, EventSummary, _SUMMARIES, (event_ids,))


async def stored_receipt(connection: Connection, delivery: DeliveryRecord) -> StoredReceipt:
    """Look up a delivery's receipt in a consumer database."""
    query = "select receipt_candidate, committed_at, is_expected from seapost.inbox_lookup_v1(%s, %s, %s, %s)"
    projection = delivery.required_projection_name, delivery.required_projection_version
    [row] = await call_async(connection, query, (delivery.consumer_name, *projection, delivery.event_id))
    return StoredReceipt(*row)


async def is_redelivered_with(connection: Connection, delivery: DeliveryRecord, receipt_digest: str) -> bool:
    """Whether a later generation of the delivery was acknowledged with this receipt."""
    query = "select 1 from seapost.outbox_redeliveries where event_id = %s and destination = %s and receipt_digest = %s"
    return bool(await call_async(connection, query, (delivery.event_id, delivery.destination, receipt_digest)))


async def cancelled(connection: Connection) -> int:
    """How many events and jobs were cancelled in the last 24 hours, up to `COUNT_CEILING`."""
    query = (
        "select count(*) from (select from (select cancelled_at from seapost.cancelled_events"
        " union all select cancelled_at from seapost.cancelled_calls) as a"
        " where cancelled_at > (select seapost.clock_now() - interval '24 hours') limit %s) as c"
    )
    return (await call_async(connection, query, (COUNT_CEILING,)))[0][0]


async def quarantine_groups(connection: Connection) -> list[QuarantineGroup]:
    """The newest `COUNT_CEILING` quarantined deliveries by destination and reason, largest group first."""
    return await records_async(connection, QuarantineGroup, _GROUPS, (COUNT_CEILING, COUNT_CEILING))


async def group_size(connection: Connection, destination: str, reason: str, until: datetime) -> int:
    """The size of a quarantine group, up to `COUNT_CEILING`."""
    return (await call_async(connection, _GROUP_SIZE, (destination, reason, until, COUNT_CEILING)))[0][0]


async def group_types(connection: Connection, destination: str, reason: str, until: datetime) -> dict[str, int]:
    """The event types of a quarantine group's newest deliveries."""
    rows = await call_async(connection, _GROUP_TYPES, (destination, reason, until, PAGE_LIMIT_MAX))
    return {row[0]: row[1] for row in rows}


async def route_versions(connection: Connection, before: int, limit: int) -> list[RouteVersion]:
    """Delivery sets, newest first."""
    query = (
        "select definition_id, delivery_set_version, delivery_set_definition_digest, status, registered_at,"
        " activated_at, source_release from seapost.delivery_set_versions where definition_id < %s"
        " order by definition_id desc limit %s"
    )
    return [RouteVersion(*row) for row in await call_async(connection, query, (before, limit))]


async def route_version(connection: Connection, version: str | None = None) -> str | None:
    """`version` if it is registered; by default the active version."""
    query = (
        "select delivery_set_version from seapost.delivery_set_versions"
        " where coalesce(delivery_set_version = %s, status = 'active')"
    )
    return next((found for (found,) in await call_async(connection, query, (version,))), None)


async def routes(connection: Connection, version: str | None, after: int, limit: int) -> list[RouteRecord]:
    """The routes of one version, in the order of its definition."""
    query = (
        "select member_id, delivery_set_version, event_type, schema_version, destination, consumer_name, mandatory,"
        " expected_receipt_type, projection_name, projection_version from seapost.delivery_set_members"
        " where delivery_set_version = %s and member_id > %s order by member_id limit %s"
    )
    return [RouteRecord(*row) for row in await call_async(connection, query, (version, after, limit))]


async def projections(connection: Connection, database: DatabaseSection) -> list[ProjectionRecord]:
    """Projection versions by name, retired ones last."""
    return [ProjectionRecord(database, *row) for row in await call_async(connection, _PROJECTIONS, (PAGE_LIMIT_MAX,))]


async def gaps(
    connection: Connection, name: str, version: str, after: tuple[datetime, str, str, str, int], limit: int
) -> list[GapRecord]:
    """Open gaps, oldest first."""
    return await records_async(connection, GapRecord, _GAPS, (name, version, *after, limit))


async def archives(connection: Connection, before: int, limit: int) -> list[ArchiveRecord]:
    """Archives, newest first."""
    query = (
        "select archive_id, source_kind, source_id, location, started_at, sealed_at, registered_count, source_sha256,"
        " manifest_sha256, approved_at, approved_by, written_off_at, lost_count from seapost.archives"
        " where archive_id < %s order by archive_id desc limit %s"
    )
    return [ArchiveRecord(*row) for row in await call_async(connection, query, (before, limit))]


async def retention_policy(connection: Connection) -> Decided:
    """The retention settings."""
    query = (
        "select partition_days, ahead_count, keep_days, receipt_days, decided_by, decided_at"
        " from seapost.retention_settings"
    )
    return Decided(*(await call_async(connection, query))[0])


async def purges(connection: Connection, limit: int) -> list[PurgeRecord]:
    """Retention runs, newest first."""
    query = (
        "select run_id, source_kind, state, actor, started_at, ended_at, examined_count, stay_counts, refusal"
        " from seapost.retention_runs order by run_id desc limit %s"
    )
    return [PurgeRecord(*row) for row in await call_async(connection, query, (limit,))]


async def legal_holds(connection: Connection, before: int, limit: int) -> list[Hold]:
    """Active legal holds, newest first."""
    query = (
        "select hold_id, scope, event_type, aggregate_kind, aggregate_id, event_id, reason, placed_by, placed_at,"
        " hold_until, released_by, released_at, is_active from seapost.legal_holds where is_active and hold_id < %s"
        " order by hold_id desc limit %s"
    )
    return [Hold(*row) for row in await call_async(connection, query, (before, limit))]


async def audit_log(connection: Connection, before: int, limit: int) -> list[AuditRecord]:
    """Audit records, newest first."""
    query = """
        select a.audit_id, a.occurred_at, a.actor, a.action, a.subject_ref, coalesce(
            (select j.selection ->> 'destination' from seapost.redelivery_jobs as j where j.job_id = s.id),
            (select u.destination from seapost.redelivery_authorizations as u where u.authorization_id = s.id)
        ) as destination
        from seapost.audit_records as a,
            lateral (select case when starts_with(a.action, 'redelivery.')
                                 then substring(a.subject_ref from '^[0-9a-f-]{36}')::uuid end as id) as s
        where a.audit_id < %s order by a.audit_id desc limit %s"""
    return await records_async(connection, AuditRecord, query, (before, limit))
