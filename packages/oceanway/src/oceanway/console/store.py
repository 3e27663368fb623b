"""The console's queries of billing's database. They run as the auditor, as those of `oceanway status` do."""

from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Any, Final, NamedTuple

from psycopg import Connection

_BALANCES: Final = """
with page as (
    select billing_account_id from billing.account where billing_account_id >= %s order by billing_account_id limit %s)
select a.billing_account_id, b.currency, b.available, b.reserved, b.charged, b.debt, b.deposited
from page as a cross join api.account_balances_v1(a.billing_account_id) as b
order by a.billing_account_id"""
_SPEND: Final = """
select a.currency, date_bin(%(step)s, e.booked_at, %(start)s), sum(e.amount), count(*)
from (
    select e.billing_account_id, e.booked_at, e.amount from billing.ledger_entry as e
    where e.kind = 'settle' and e.booked_at >= %(start)s
      and (%(account)s::text is null or e.billing_account_id = %(account)s)
      and not exists (
        select from api.spending_window as w where w.run_id = e.billing_reservation_id and w.state <> 'purged')
    union all
    select c.account, c.closed_at, c.amount from api.spending_window as w join api.call as c using (window_id)
    where (w.state in ('open', 'closed') or (w.state = 'posted' and w.posted_at >= %(start)s))
      and (%(account)s::text is null or w.account = %(account)s) and c.closed_at >= %(start)s and c.amount > 0
    order by booked_at desc limit %(limit)s) as e
join billing.account as a using (billing_account_id)
group by 1, 2"""
_CHARGES: Final = """
select e.entry_id, e.booked_at, e.amount,
    (select r.run_id from billing.reservation as r where r.billing_reservation_id = e.billing_reservation_id),
    (select d.charge_dimension_key from billing.dimension_state as d
     where d.settlement_dimension_id = e.settlement_dimension_id)
from billing.ledger_entry as e
where e.kind = 'settle' and e.billing_account_id = %(account)s
  and (e.booked_at, e.entry_id) < (
    coalesce((select booked_at from billing.ledger_entry where entry_id = %(before)s), 'infinity'), %(before)s)
order by e.booked_at desc, e.entry_id desc limit %(limit)s"""
_CASES: Final = """
select c.id, c.kind, r.billing_account_id, r.run_id, r.currency, coalesce(c.amount, r.reserved_amount), r.admitted_at
from (
    (select exposure_case_ref, 'uncovered_charge', billing_reservation_id, exposure_amount from billing.dimension_state
     where exposure_state = 'open' and exposure_case_ref > %(after)s order by 1 limit %(limit)s)
    union all
    (select n.reconciliation_case_ref, 'conflict', f.billing_reservation_id, null from billing.reconciliation as n
     join billing.finalization_fence as f using (billing_finalization_fence_id, reconciliation_generation)
     where f.state = 'reconciliation_required' and n.reconciliation_case_ref > %(after)s order by 1 limit %(limit)s)
) as c (id, kind, billing_reservation_id, amount)
join billing.reservation as r using (billing_reservation_id)
order by c.id limit %(limit)s"""
_CALL_IDS: Final = """
select i.id from (
    select %(id)s::text union select 'ow.api/' || t.tenant || '|' || %(id)s
    from (select distinct tenant from api.price_book) as t) as i (id)
where exists (select from api.call as c where c.call_id = i.id)
   or exists (select from api.run as a where a.run_id = i.id and a.charges is null)
order by i.id <> %(id)s, i.id limit %(limit)s"""
_ENDINGS: Final = """
select v.cause, v.detail, v.held, v.decided_by, r.run_id, r.amount, w.state in ('posted', 'purged'),
    coalesce(n.closed_at, a.closed_at),
    r.amount = 0 and jsonb_path_exists(coalesce(n.reports, a.reports) -> -1, '$.* ? (@ != "0")') is not true,
    o.call_id
from unnest(%s::text[]) with ordinality as i (id, place)
left join api.review as v on v.call_id = i.id
left join api.record as r on r.record_id = i.id || '/expired'
left join api.call as n on n.call_id = r.run_id
left join api.run as a on a.run_id = r.run_id
left join api.review as o on o.run_id = i.id
left join api.call as c on c.call_id = i.id
left join api.spending_window as w on w.window_id = c.window_id
order by i.place"""
_WINDOW_CALLS: Final = """
select c.call_id from api.spending_window as w join api.call as c using (window_id)
where w.run_id = %s and not exists (select from api.record as r where r.record_id = c.call_id || '/expired')
order by c.occurred_at desc, c.call_id desc offset %s limit %s"""
_WINDOW: Final = """
select w.account, w.state in ('posted', 'purged'), w.state = 'purged',
    w.calls - (select coalesce(sum(t.superseded), 0) from api.usage_total as t where t.window_id = w.window_id) - (
        select count(*) from api.call as c join api.record as r on r.record_id = c.call_id || '/expired'
        where c.window_id = w.window_id),
    w.amount, a.currency
from api.spending_window as w join billing.account as a on a.billing_account_id = w.account where w.run_id = %s"""

_IN_REVIEW: Final = """
select count(*) filter (where v.cause <> 'unanswered'), count(*) filter (where v.cause = 'unanswered')
from api.review as v join api.call as c using (call_id)
where v.account = %s and v.run_id is null and (c.occurred_at >= %s and c.occurred_at < %s) is not false"""
_HAS_TENANT: Final = """
select exists (select from api.price_book where tenant = %(tenant)s)
    or exists (select from billing.account where billing_account_id ^@ %(prefix)s)"""


class Balance(NamedTuple):
    """An account's balances, as the API defines them."""

    account: str
    currency: str
    available: Decimal
    reserved: Decimal
    charged: Decimal
    debt: Decimal
    deposited: Decimal


class Bucket(NamedTuple):
    """The charges posted in one currency and interval."""

    currency: str
    start: datetime
    amount: Decimal
    entries: int


class Charge(NamedTuple):
    """A ledger entry that charges an account; a refund is negative."""

    entry_id: int
    booked_at: datetime
    amount: Decimal
    run_id: str
    dimension: str | None


class Case(NamedTuple):
    """An open case."""

    case_id: str
    kind: str
    account: str
    run_id: str
    currency: str
    amount: Decimal
    admitted_at: datetime


class Ending(NamedTuple):
    """A call's review, the run that has billed or waived it after its expiry, and whether its window is posted.

    Attributes:
        decided_at: when `new_run` was stored; None once that is purged.
        decides: the call in review for which this one is the `new_run`.
    """

    cause: str | None
    detail: str | None
    held: Decimal | None
    decided_by: str | None
    new_run: str | None
    amount: Decimal | None
    is_posted: bool | None
    decided_at: datetime | None
    is_waived: bool | None
    decides: str | None


class InReview(NamedTuple):
    """How many calls in review were served, and so need a decision, and how many were unanswered."""

    served: int
    unanswered: int


class Window(NamedTuple):
    """A spending window. A decided call counts in the window of its new run."""

    account: str
    is_posted: bool
    is_purged: bool
    calls: int
    amount: Decimal
    currency: str


def balances(billing: Connection[Any], start: str, limit: int) -> list[Balance]:
    """Accounts by ID, from `start` inclusive."""
    return [Balance(*row) for row in billing.execute(_BALANCES, (start, limit))]


def spend(billing: Connection[Any], account: str | None, start: datetime, step: timedelta, limit: int) -> list[Bucket]:
    """Sums of the newest `limit` charges since `start`, of one account or of all. A call counts when it closes."""
    arguments = {"account": account, "start": start, "step": step, "limit": limit}
    # A generic plan could not choose the index by whether there is an account.
    rows = billing.execute(_SPEND, arguments, prepare=False)
    return [Bucket(currency, at.astimezone(UTC), amount, entries) for currency, at, amount, entries in rows]


def charges(billing: Connection[Any], account: str, before: int, limit: int) -> list[Charge]:
    """An account's charges before an entry, newest first; 0 starts at the newest."""
    return [Charge(*row) for row in billing.execute(_CHARGES, {"account": account, "before": before, "limit": limit})]


def cases(billing: Connection[Any], after: str, limit: int) -> list[Case]:
    """The open cases of all tenants, by ID."""
    return [Case(*row) for row in billing.execute(_CASES, {"after": after, "limit": limit})]


def call_ids(billing: Connection[Any], name: str, limit: int) -> list[str]:
    """The stored IDs of the calls that have this ID, with or without their tenant's prefix."""
    return [stored for (stored,) in billing.execute(_CALL_IDS, {"id": name, "limit": limit})]


def endings(billing: Connection[Any], calls: list[str]) -> list[Ending]:
    """One for each stored ID."""
    return [Ending(*row) for row in billing.execute(_ENDINGS, (calls,))]


def window(billing: Connection[Any], run_id: str) -> Window | None:
    """The spending window with this run ID."""
    return next((Window(*row) for row in billing.execute(_WINDOW, (run_id,))), None)


def window_calls(billing: Connection[Any], run_id: str, offset: int, limit: int) -> list[str]:
    """The stored IDs of a page of the calls that a spending window counts, newest first."""
    return [stored for (stored,) in billing.execute(_WINDOW_CALLS, (run_id, offset, limit))]


def in_review(
    billing: Connection[Any], account: str, start: datetime | None = None, end: datetime | None = None
) -> InReview:
    """Count an account's calls in review from `start` to just before `end`."""
    [row] = billing.execute(_IN_REVIEW, (account, start, end))
    return InReview(*row)


def has_account(billing: Connection[Any], stored: str) -> bool:
    """Whether an account has this stored ID."""
    return billing.execute("select from billing.account where billing_account_id = %s", (stored,)).rowcount > 0


def has_tenant(billing: Connection[Any], tenant: str, prefix: str) -> bool:
    """Whether a tenant, whose stored names have this prefix, has an account or a price book."""
    [(found,)] = billing.execute(_HAS_TENANT, {"tenant": tenant, "prefix": prefix})
    return found


def now(billing: Connection[Any]) -> datetime:
    """The time on the clock that dates ledger entries."""
    [(timestamp,)] = billing.execute("select now()")
    return timestamp
