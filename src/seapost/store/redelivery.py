"""Calls of `functions/redelivery/`, and reads of the views that redelivery jobs need."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final, LiteralString, NamedTuple
from uuid import UUID

from psycopg import AsyncConnection
from psycopg.types.json import Jsonb

from seapost.model.errors import InvalidArgument, UnknownDelivery
from seapost.model.outcome import RETRYABLE_CODES
from seapost.model.redelivery import JobKind, Problem, RedeliveryJob
from seapost.model.reference_labels import IN_DOUBT, IN_DOUBT_IF_OLD
from seapost.model.task_names import TYPE_PREFIXES
from seapost.store.calls import call_async, records_async

Connection = AsyncConnection[Any]

_JOBS: Final = (
    "select job_id, idempotency_key, kind, selection, as_of, preview, case_id, started_by, started_at,"
    " authorization_id, last_event_id, processed, state, ended_at from seapost.redelivery_jobs"
)


class RedeliveryScope(NamedTuple):
    """What a job selects, and as of when."""

    kind: JobKind
    selection: Mapping[str, Any]
    as_of: datetime

    def arguments(self) -> tuple[object, ...]:
        """The three SQL arguments."""
        return self.kind, Jsonb(self.selection), self.as_of


class Candidate(NamedTuple):
    """A row of `redelivery_candidates_v1`, with the aggregate kind if that names a task."""

    event_id: UUID
    destination: str
    generation: int
    member_id: int
    event_type: str
    schema_version: str
    event_digest: bytes
    state: str
    reason: str | None
    archive_id: int | None
    is_selected: bool
    task_kind: str | None


@dataclass(frozen=True, slots=True)
class DestinationRoute:
    """A route to a destination in one delivery set."""

    member_id: int
    definition_digest: str
    event_type: str
    schema_version: str
    receipt_type: str
    receipt_version: str
    consumer_name: str
    projection_name: str | None
    projection_version: str | None
    is_active: bool = False

    @property
    def owner(self) -> tuple[str, str | None, str | None]:
        """The consumer and projection version that keep the route's receipts."""
        return self.consumer_name, self.projection_name, self.projection_version


async def authorize_redelivery(
    connection: Connection,
    *,
    operator: str,
    case: str,
    actor: str,
    destination: str | None = None,
    valid_seconds: int = 3_600,
) -> UUID:
    """Allow `operator` to run jobs for one case, for at most 24 hours, and return the authorization's ID."""
    query = "select seapost.redelivery_authorize_v1(%s, %s, %s, %s::int, %s)"
    return (await call_async(connection, query, (operator, case, destination, valid_seconds, actor)))[0][0]


async def revoke_redelivery(connection: Connection, authorization: UUID, *, actor: str) -> None:
    """End an authorization early. Its jobs stop before their next batch."""
    await call_async(connection, "select seapost.redelivery_revoke_v1(%s, %s)", (authorization, actor))


async def redelivery_job(connection: Connection, key: str) -> RedeliveryJob:
    """Return the job with this idempotency key.

    Raises:
        UnknownDelivery: there is none.
    """
    for job in await records_async(connection, RedeliveryJob, _JOBS + " where idempotency_key = %s", (key,)):
        return job
    raise UnknownDelivery(f"There is no redelivery with the key {key!r}.")


async def redelivery_jobs(connection: Connection, *, limit: int = 50) -> list[RedeliveryJob]:
    """Return jobs: running ones first, then the newest."""
    if limit < 1:
        raise InvalidArgument("limit must be at least 1.")
    query = _JOBS + " order by state <> 'running', started_at desc, job_id limit %s"
    return await records_async(connection, RedeliveryJob, query, (limit,))


async def redelivery_outcomes(connection: Connection, key: str) -> dict[str, int]:
    """Count a job's deliveries by status: queued, acknowledged, quarantined or retired."""
    job = await redelivery_job(connection, key)
    query = "select status, count(*) from seapost.outbox_redeliveries where job_id = %s group by 1 order by 1"
    return {row[0]: row[1] for row in await call_async(connection, query, (job.job_id,))}


async def retired_unanswered(connection: Connection, job_id: UUID) -> Problem | None:
    """The job's retired deliveries that the consumer may have applied all the same."""
    retired = "select event_id, destination from seapost.outbox_redeliveries where job_id = %s and status = 'retired'"
    return await _unanswered(connection, retired, job_id)


async def unanswered(connection: Connection, destination: str, event_ids: Sequence[UUID]) -> Problem | None:
    """Those of these events that the destination may have applied, although it has not acknowledged them."""
    return await _unanswered(connection, "select unnest(%s::uuid[]), %s::text", list(event_ids), destination)


async def _unanswered(connection: Connection, deliveries: LiteralString, *arguments: object) -> Problem | None:
    """Only an acknowledgement ends a doubt: a frozen replica can apply a request after another has failed its retry."""
    query = f"""
        select count(*), (array_agg(r.event_id order by r.event_id))[:100]
        from ({deliveries}) as r (event_id, destination)
        where (
            select a.is_unanswered from seapost.outbox_delivery_attempt_starts as s
            join seapost.outbox_delivery_attempt_finishes as f using (event_id, attempt_id)
            cross join lateral (select coalesce((  -- see `quarantine_message`
                select code from seapost.outbox_delivery_errors as t, split_part(t.error_message, ':', 1) as code
                where f.normalized_error_code = 'policy_max_attempts' and code = any (%s)
                  and t.event_id = f.event_id and t.attempt_id = f.attempt_id),
                f.normalized_error_code), coalesce(f.sanitized_error_ref, '') offset 0) as e (code, ref)
            left join lateral (
                select true as is_marked, m.failure from seapost.marked_attempts as m
                where m.event_id = f.event_id and m.attempt_id = f.attempt_id limit 1) as m on true
            cross join lateral (select case
                when m.failure is not null then strpos(m.failure, 'may_have_applied') > 0
                -- The rest reads the rows of releases up to 0.4.0, of archives and of expired leases.
                when f.outcome = 'non_retryable' and f.normalized_error_code <> 'policy_max_attempts' then false
                when e.code || ' ' || e.ref ~ %s then true
                when e.code || ' ' || e.ref ~ %s and m.is_marked is null then true
                when e.code = 'deferred' or e.ref ~ '^(handler-|route_|stalled-)' then false
                when e.ref ~ '^http-5(?!03)' then not exists (  -- only a webhook answers with its status
                    select from seapost.delivery_set_members as m
                    where m.destination = r.destination and m.expected_receipt_type = any (%s))
                when e.code = 'policy_max_attempts' then e.ref ~ '^[0-9a-f]+$'  -- the replaced code is unknown
                else e.code in ('timeout', 'lease_expired', 'ack_invalid') end) as a (is_unanswered)
            where s.event_id = r.event_id and s.destination = r.destination
              and (a.is_unanswered or f.outcome = 'acknowledged')
            order by s.attempt_number desc limit 1)"""  # noqa: S608 - `deliveries` is a literal
    codes, webhooks = list(map(str, RETRYABLE_CODES)), ["WebhookReceipt", "EndpointReceipt"]
    [(count, event_ids)] = await call_async(connection, query, (*arguments, codes, IN_DOUBT, IN_DOUBT_IF_OLD, webhooks))
    return Problem(count, event_ids) if count else None


async def retired_repeats(connection: Connection, job_id: UUID) -> Problem | None:
    """The job's retired deliveries whose event the destination had acknowledged before, as with a replay."""
    query = """
        select count(*), (array_agg(r.event_id order by r.event_id))[:100] from seapost.outbox_redeliveries as r
        where r.job_id = %s and r.status = 'retired' and exists (
            select from seapost.outbox_delivery_attempt_starts as s
            join seapost.outbox_delivery_attempt_finishes as f using (event_id, attempt_id)
            where s.event_id = r.event_id and s.destination = r.destination and f.outcome = 'acknowledged' offset 0)"""
    [(count, event_ids)] = await call_async(connection, query, (job_id,))
    return Problem(count, event_ids) if count else None


async def cancel_redelivery(connection: Connection, key: str, *, actor: str) -> RedeliveryJob:
    """Stop a job permanently. Deliveries that it has queued are still delivered."""
    job = await redelivery_job(connection, key)
    await call_async(connection, "select seapost.redelivery_cancel_v1(%s, %s)", (job.job_id, actor))
    return await redelivery_job(connection, key)


async def now(connection: Connection) -> datetime:
    """The database's time."""
    return (await call_async(connection, "select seapost.clock_now()"))[0][0]


async def page(connection: Connection, scope: RedeliveryScope, *, after: UUID, limit: int) -> list[UUID]:
    """The next events to examine; none at the end."""
    query = "select seapost.redelivery_page_v1(%s, %s, %s, %s, %s::int)"
    return (await call_async(connection, query, (*scope.arguments(), after, limit)))[0][0]


async def candidates(connection: Connection, scope: RedeliveryScope, event_ids: list[UUID]) -> list[Candidate]:
    """The deliveries of these events that match the selection, in event order."""
    query = """
    select c.*, case when c.event_type ^@ any (%s::text[]) then (
        select e.aggregate_kind from seapost.outbox_event_summaries as e where e.event_id = c.event_id) end
    from seapost.redelivery_candidates_v1(%s, %s, %s, %b::uuid[]) as c"""
    rows = await call_async(connection, query, ([*TYPE_PREFIXES], *scope.arguments(), event_ids))
    return [Candidate(*row) for row in rows]


async def start(
    connection: Connection,
    scope: RedeliveryScope,
    *,
    key: str,
    preview: Mapping[str, object],
    case: str,
    authorization: UUID,
    actor: str,
) -> None:
    """Record a job, or continue the one with this key under `authorization`."""
    await call_async(
        connection,
        "select seapost.redelivery_start_v1(%s, %s, %s, %s, %s, %s, %s, %s)",
        (key, *scope.arguments(), Jsonb(preview), case, authorization, actor),
    )


async def capacity(connection: Connection, destinations: set[str], *, heads_only: bool = False) -> int | None:
    """How many deliveries may be queued for each destination; None without a backpressure limit."""
    query = "select seapost.redelivery_capacity_v1(%s::text[], %s)"
    return (await call_async(connection, query, (list(destinations), heads_only)))[0][0]


async def step(
    connection: Connection,
    job: RedeliveryJob,
    *,
    actor: str,
    last: UUID | None,
    event_ids: Sequence[UUID] = (),
    envelopes: Sequence[bytes] = (),
) -> None:
    """Run one batch and move the job's cursor to `last`; None finishes the job."""
    await call_async(
        connection,
        "select seapost.redelivery_step_v1(%s, %s, %s, %s, %s::uuid[], %s::bytea[])",
        (job.job_id, actor, job.last_event_id, last, list(event_ids), list(envelopes)),
    )


async def routes(connection: Connection, destination: str) -> list[DestinationRoute]:
    """The routes to a destination in every delivery set."""
    return await records_async(
        connection,
        DestinationRoute,
        "select member_id, delivery_set_definition_digest as definition_digest, event_type, schema_version,"
        " expected_receipt_type as receipt_type, expected_receipt_schema_version as receipt_version,"
        " consumer_name, projection_name, projection_version, status = 'active' as is_active"
        " from seapost.delivery_set_members where destination = %s and mandatory",
        (destination,),
    )


async def replaced_routes(connection: Connection, destination: str) -> list[tuple[str, str, datetime]]:
    """The event type, former destination and time of each route that a destination took over from another consumer."""
    query = (
        "select event_type, former_destination, max(replaced_at) from seapost.replaced_routes"
        " where destination = %s and not is_same_consumer group by 1, 2 order by 1, 2"
    )
    return [(row[0], row[1], row[2]) for row in await call_async(connection, query, (destination,))]


async def former_routes(connection: Connection, destination: str) -> set[tuple[str, ...]]:
    """Destination, delivery set digest, event type and schema version of a renamed destination's earlier routes."""
    query = (
        "select former_destination, former_definition_digest, event_type, schema_version"
        " from seapost.renamed_routes where destination = %s"
    )
    return {tuple(row) for row in await call_async(connection, query, (destination,))}


async def compare(consumer: Connection, route: DestinationRoute, digests: Mapping[UUID, bytes]) -> dict[UUID, str]:
    """The events without a matching receipt in the consumer's database, each with the kind of difference."""
    rows = await call_async(
        consumer,
        "select * from seapost.inbox_compare_v1(%s, %s, %s, %s::uuid[], %s::bytea[])",
        (*route.owner, list(digests), list(digests.values())),
    )
    return {row[0]: row[1] for row in rows}


async def archive_files(
    connection: Connection, event_id: UUID, archive_id: int | None = None
) -> list[tuple[str, str, str]]:
    """The archive's location, its manifest digest and the name of each file whose range includes an event."""
    return await call_async(
        connection,
        "select location, manifest_sha256, name from seapost.archive_files"
        " where archive_id = coalesce(%s::int, archive_id) and %s between first_event_id and last_event_id"
        " order by archive_id",
        (archive_id, event_id),
    )


async def delivery_set_version(connection: Connection, digest: str) -> str:
    """The version of the delivery set with this digest."""
    query = "select delivery_set_version from seapost.delivery_set_versions where delivery_set_definition_digest = %s"
    return (await call_async(connection, query, (digest,)))[0][0]
