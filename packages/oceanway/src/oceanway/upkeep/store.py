"""The maintenance queries; each reads one database."""

from __future__ import annotations

from datetime import datetime, timedelta
from decimal import Decimal
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from psycopg import Connection
from psycopg.errors import QueryCanceled
from psycopg.rows import dict_row

from oceanway.installation.layout import Database, Kind, process_of
from seapost.internal import RoleTimeouts, SessionOptions, connect, part_dsn

if TYPE_CHECKING:
    from oceanway.installation.settings import Settings

_TIMEOUTS: Final = RoleTimeouts(60.0, 5.0, 60.0)
_RETRIES_MIN: Final = 3
"""A work item with fewer retries may only have lost a race."""

_BLOCKED: Final = """
select convert_from(f.manifest, 'UTF8')::jsonb ->> 'runId',
    coalesce(convert_from(e.document, 'UTF8')::jsonb ->> 'reasonCode', b.cause_kind)
from metering.lane as l
join metering.attempt_input_fence as f using (execution_attempt_id)
cross join lateral (
    select * from metering.work_blocked as b where b.metering_input_work_ref = l.active_work_ref
    order by b.attempt_number desc limit 1) as b
left join metering.eligibility_conflict_evidence as e using (eligibility_processing_conflict_evidence_ref)
where l.lane_kind = 'eligibility_and_settlement_input' and l.active_work_ref is not null limit 100000"""
_STUCK_IN_BILLING: Final = """
with found (reservation, reason) as (
    select r.billing_reservation_id, case when f.state = 'reconciliation_required' then 'open_case'
        when f.state = 'pending' and f.retry_count > 0 then f.retry_reason end
    from billing.reservation as r join billing.finalization_fence as f using (billing_reservation_id)
    where r.state = 'open' and (r.admitted_at <= now() - %(age)s or f.state = 'reconciliation_required'
        or (f.state = 'pending' and f.retry_count >= %(retries)s))
    union all
    select r.billing_reservation_id, case when f.state = 'blocked_on_owner_conflict' then 'settlement_conflict'
        when c.differs then 'currency_differs' else f.retry_reason end
    from billing.catch_up_fence as f
    join billing.reservation as r using (billing_reservation_id)
    join billing.settlement_inbox as i using (settlement_dimension_id)
    cross join lateral (values (
        f.retry_reason = 'price_missing' and i.settlement_economic_identity ->> 'currency' <> r.currency
    )) as c (differs)
    where f.active_work_ref is not null and f.retry_count > 0 and (f.retry_count >= %(retries)s or c.differs)
    union all
    select billing_reservation_id, null from billing.reservation where run_id = any(%(runs)s))
select r.run_id, r.billing_account_id, case when r.state = 'open' then r.reserved_amount else 0 end, r.currency,
    now() - r.admitted_at, min(f.reason), count(*) over ()
from found as f join billing.reservation as r on r.billing_reservation_id = f.reservation
group by r.billing_reservation_id order by r.admitted_at, r.run_id limit %(limit)s"""
_UNPOSTED: Final = """
select u.run_id, u.account, u.amount, a.currency, now() - u.since, 'not_posted', count(*) over ()
from (
    select run_id, account, case state when 'closed' then amount else 0 end, least(claimed_at, due_at)
    from api.spending_window where due_at is not null and state <> 'open'
    union all
    select call_id, account, case outcome when 'failed' then reserved else 0 end, least(claimed_at, run_due_at)
    from api.call as c where run_due_at is not null
        and not exists (
            select from billing.reservation as r
            where r.run_id in (c.call_id, c.call_id || '/') and r.state = 'open')
) as u (run_id, account, amount, since)
join billing.account as a on a.billing_account_id = u.account
where u.since <= now() - %s order by u.since, u.run_id limit %s"""
_WINDOW_OF: Final = """
select w.run_id, w.state in ('posted', 'purged')
from api.call as c left join api.spending_window as w using (window_id) where c.call_id = %s"""
_EXECUTED: Final = """
select r.run_id, r.closed_at is not null, count(a.run_id) = count(f.digest),
    array_remove(array_agg(a.execution_attempt_id), null)
from execution.run_execution as r
left join execution.attempt as a using (run_id)
left join execution.eligibility_fact as f using (execution_attempt_id)
where r.run_id = any(%s) group by r.run_id"""
_WITHOUT_USAGE: Final = """
select execution_attempt_id from metering.lane
where execution_attempt_id = any(%s) and state = 'waiting_for_gateway_usage'"""
_ACKNOWLEDGED: Final = """
select d.event_id::text, e.event_type, e.schema_version as event_schema_version,
    e.event_envelope_digest_algorithm_version, e.event_envelope_sha256, e.delivery_set_version,
    e.delivery_set_definition_schema_version, e.delivery_set_definition_digest_algorithm_version,
    e.delivery_set_definition_digest, d.destination, d.consumer_name,
    d.required_projection_name as projection_name, d.required_projection_version as projection_version,
    d.ack_receipt_key as operations_projection_applied_receipt_ref,
    d.ack_receipt_schema_version as operations_projection_applied_receipt_schema_version,
    d.ack_receipt_digest_algorithm_version as operations_projection_applied_receipt_digest_algorithm_version,
    d.ack_receipt_digest as operations_projection_applied_receipt_digest
from seapost.outbox_deliveries as d join seapost.outbox_events as e using (event_id)
where d.destination = 'core_operations' and d.delivered_at is not null and d.event_id > %s::uuid
order by d.event_id limit %s"""


class Overdue(NamedTuple):
    """An open reservation that is older than the limit."""

    admitted_at: datetime
    run_id: str
    manifest: bytes
    amount: str
    currency: str


class Usage(NamedTuple):
    """The current state of one usage dimension."""

    binding: bytes
    dimension: str
    state: str
    version: int


class StuckInBilling(NamedTuple):
    """A stuck run as billing sees it; `total` counts those beyond the limit too."""

    run_id: str
    account_id: str
    amount: Decimal
    currency: str
    age: timedelta
    reason: str | None
    total: int


class Window(NamedTuple):
    """A call's spending window. Both fields are None while the call is open."""

    run_id: str | None
    is_posted: bool | None


class Executed(NamedTuple):
    """A run's progress in execution."""

    is_closed: bool
    has_outcomes: bool
    attempts: list[str]


def session(settings: Settings, kind: Kind, database: Database) -> Connection[Any]:
    """An autocommit connection with the login role of this kind."""
    dsn = part_dsn(settings.process_dsn(process_of(kind, database.value)), "upkeep", program="oceanway")
    return connect(dsn, SessionOptions(_TIMEOUTS), autocommit=True)


def overdue(billing: Connection[Any], age: timedelta, after: Overdue | None, limit: int) -> list[Overdue]:
    """The next page of open reservations of at least this age."""
    position = (after.admitted_at, after.run_id) if after else (None, None)
    rows = billing.execute("select * from billing.admission_overdue_v1(%s, %s, %s, %s)", (age, *position, limit))
    return [Overdue(*row) for row in rows]


def expired_last_day(billing: Connection[Any]) -> int | None:
    """How many calls expired in the last day and are still unbilled, or None if counting them times out."""
    # A call expires within seven days of its admission, which has an index.
    query = """select count(*) from (
            select call_id, outcome, occurred_at, closed_at from api.call
            union all
            select run_id, outcome, occurred_at, closed_at from api.run as r
            where charges is null and tenant = any (array(select distinct tenant from api.price_book))
              and not exists (select from api.call where call_id = r.run_id)) as c
        where outcome = 'expired' and occurred_at > now() - interval '8 days' and closed_at > now() - interval '1 day'
          and not exists (select from api.record where record_id = c.call_id || '/expired')"""
    try:
        return billing.execute(query).fetchall()[0][0]
    except QueryCanceled:
        return None


def attempts(execution: Connection[Any], run_id: str) -> list[tuple[bytes, bool, str | None]]:
    """Each attempt's manifest, whether it started, and its outcome."""
    return execution.execute("select * from execution.run_progress_v1(%s)", (run_id,)).fetchall()


def usage(gateway: Connection[Any], attempt: str, deployment: str, dimensions: list[str]) -> list[Usage]:
    """The state of these dimensions; empty if the attempt is not bound."""
    rows = gateway.execute("select * from gateway.availability_usage_v1(%s, %s, %s)", (attempt, deployment, dimensions))
    return [Usage(*row) for row in rows]


def blocked(metering: Connection[Any]) -> dict[str, str]:
    """Why metering is blocked, by run."""
    return dict(metering.execute(_BLOCKED).fetchall())


def stuck_in_billing(billing: Connection[Any], age: timedelta, runs: list[str], limit: int) -> list[StuckInBilling]:
    """Runs that are unbilled at this age, blocked in billing, or among `runs`; oldest first."""
    rows = billing.execute(_STUCK_IN_BILLING, {"age": age, "runs": runs, "limit": limit, "retries": _RETRIES_MIN})
    return [StuckInBilling(*row) for row in rows]


def unposted(billing: Connection[Any], age: timedelta, limit: int) -> list[StuckInBilling]:
    """Spending windows and calls that have waited this long for their run to be created or corrected."""
    return [StuckInBilling(*row) for row in billing.execute(_UNPOSTED, (age, limit))] if _has_api(billing) else []


def window_of(billing: Connection[Any], call_id: str) -> Window | None:
    """A call's spending window, or None if there is no such call."""
    return next((Window(*row) for row in billing.execute(_WINDOW_OF, (call_id,))), None) if _has_api(billing) else None


def _has_api(billing: Connection[Any]) -> bool:
    return billing.execute("select to_regnamespace('api') is not null").fetchone() == (True,)


def executed(execution: Connection[Any], runs: list[str]) -> dict[str, Executed]:
    """The progress of those runs that execution knows."""
    return {run: Executed(*rest) for run, *rest in execution.execute(_EXECUTED, (runs,))}


def without_usage(metering: Connection[Any], attempt_ids: list[str]) -> set[str]:
    """Those attempts for whose usage metering waits."""
    return {row[0] for row in metering.execute(_WITHOUT_USAGE, (attempt_ids,))}


def acknowledged(producer: Connection[Any], after: str, limit: int) -> list[dict[str, Any]]:
    """The next page of acknowledged deliveries to operations, with the route that each event froze."""
    with producer.cursor(row_factory=dict_row) as cursor:
        return cursor.execute(_ACKNOWLEDGED, (after, limit)).fetchall()
