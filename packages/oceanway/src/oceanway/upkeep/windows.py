"""Checks every call against its spending window, and every window against the ledger (REF-59).

The query recomputes all amounts from quantities and prices, in one snapshot. It calls no function of the API.
"""

from typing import Any, Final, NamedTuple

from psycopg import Connection

_CHECK: Final = """
with call_unit as (
    select c.call_id, u.unit, coalesce((c.share ->> u.unit)::numeric, 0) as share,
        coalesce((c.reports -> -1 ->> u.unit)::numeric, 0) as reported,
        coalesce((o.reports -> -1 ->> u.unit)::numeric, 0) + coalesce((x.reports -> -1 ->> u.unit)::numeric, 0) as own,
        (b.prices ->> u.unit)::numeric as price
    from api.call as c
    left join api.price_book as b on b.ordinal = c.price_book
    left join api.run as o on o.run_id = c.call_id
    left join api.run as x on x.run_id = c.call_id || '/'
    cross join jsonb_object_keys(c.share || coalesce(c.reports -> -1, '{}') || coalesce(o.reports -> -1, '{}')
        || coalesce(x.reports -> -1, '{}')) as u (unit)
), call_sum as (
    select call_id, sum(share * price) as cost, sum(own * price) as own_cost,
        bool_and(price is not null and share between 0 and reported) as is_valid,
        bool_and(share + own = reported) as is_whole, bool_or(share > 0) as has_share
    from call_unit group by call_id
), checked_call as (
    select c.amount <> coalesce(s.cost, 0) or s.is_valid is false or i.record_id is null and k.run_id is null
            or (c.outcome is distinct from 'succeeded' and s.has_share is true)
            or (c.outcome is not null and (w.account, w.month) is distinct from
                (c.account, date_trunc('month', c.occurred_at at time zone 'UTC')::date))
            or (c.outcome is not null and c.run_due_at is null and s.is_whole is false) as is_wrong,
        c.run_due_at is not null or (o.run_id is not null and (
            o.forward_at is not null or r.state is distinct from 'finalized' or x.forward_at is not null
            or (c.outcome = 'succeeded' and coalesce(s.own_cost, 0) is distinct from (
                select sum(d.settled_amount + d.exposure_amount + d.waived_amount) from billing.dimension_state as d
                where d.billing_reservation_id in (r.billing_reservation_id, x.run_id))))) as is_pending
    from api.call as c
    left join call_sum as s using (call_id)
    left join api.spending_window as w using (window_id)
    left join api.record as i on i.record_id = c.call_id
    left join (select distinct run_id from api.record where run_id <> record_id) as k on k.run_id = c.call_id
    left join api.run as o on o.run_id = c.call_id
    left join api.run as x on x.run_id = c.call_id || '/'
    left join billing.reservation as r on r.run_id = o.run_id
), member as (
    select window_id, call_id, price_book, share, 1 as calls from api.call where window_id is not null
    union all
    select window_id, null, price_book, share, calls from api.usage_total
), counted as (
    select window_id, sum(calls) as calls, encode(sha256(convert_to(
        string_agg(jsonb_build_array(call_id, price_book, share)::text, '' order by call_id), 'UTF8')), 'hex') as digest
    from member group by window_id
), charge as (
    select m.window_id, m.price_book || '.' || u.key as charge_key, sum(u.value::numeric) as quantity,
        sum(u.value::numeric * (b.prices ->> u.key)::numeric) as cost
    from member as m cross join jsonb_each_text(m.share) as u join api.price_book as b on b.ordinal = m.price_book
    group by m.window_id, m.price_book, u.key
), summed as (
    select window_id, sum(cost) as cost, jsonb_object_agg(charge_key, trim_scale(quantity)::text) as report
    from charge group by window_id
), checked_window as (
    select w.state in ('open', 'closed') as is_open,
        w.calls <> coalesce(n.calls, 0) or w.amount <> coalesce(s.cost, 0)
            or (a.run_id is null) <> (r.run_id is null) or (a.run_id is not null and w.state in ('open', 'closed'))
            or r.billing_account_id is distinct from a.account or a.account <> w.account
            or (w.due_at is null
                and coalesce(s.report, '{}') <> coalesce((a.reports -> -1) - 'digest' - 'amount' - 'fraction', '{}'))
            or (w.due_at is null and w.state = 'posted' and a.run_id is not null
                and n.digest is distinct from a.reports -> -1 ->> 'digest') as is_wrong,
        w.state = 'closed' or w.due_at < now() or (w.state <> 'open' and (
            w.due_at is not null or r.state = 'open' or r.exposure_open <> 0 or w.amount <> (
                select coalesce(sum(e.amount), 0) from billing.ledger_entry as e
                where e.billing_reservation_id = r.billing_reservation_id and e.kind = 'settle'))) as is_pending
    from api.spending_window as w
    left join counted as n using (window_id)
    left join summed as s using (window_id)
    left join api.run as a using (run_id)
    left join billing.reservation as r using (run_id)
), held as (
    select account, sum(amount) as amount from (
        select account, reserved from api.call where outcome is null or (outcome = 'failed' and run_due_at is not null)
        union all
        select account, held from api.review where run_id is null
        union all
        select account, amount from api.spending_window where state in ('open', 'closed')) as h (account, amount)
    group by account
), booked as (
    select billing_account_id, sum(amount) as amount from (
        select billing_account_id, amount from billing.deposit
        union all
        select billing_account_id, case kind when 'reserve' then -amount else amount end from billing.ledger_entry
        where kind <> 'settle'
        union all
        select billing_account_id, amount from billing.advance) as m
    group by billing_account_id
), wrong_advance as (  -- the difference between the ledger and a window's amount or a run's accepted charges
    select billing_account_id from billing.advance as v
    full join (
        select billing_reservation_id, billing_account_id, sum(paid) as paid,
            sum(quantity * unit_price - paid - waived) as debt
        from billing.accepted_charge group by 1, 2) as k using (billing_reservation_id, billing_account_id)
    left join billing.reservation as r using (billing_reservation_id, billing_account_id)
    cross join lateral (values (case r.state when 'open' then r.reserved_amount else r.settled end)) as l (paid)
    left join api.spending_window as w using (run_id)
    left join api.call as c on c.call_id = rtrim(r.run_id, '/')
    where case
        when k.paid is not null then (coalesce(v.amount, 0), coalesce(v.debt, 0))
            <> (coalesce(l.paid, 0) - k.paid, k.debt - coalesce(r.exposure_open, 0))
        when w.run_id is null then c.run_due_at is null else v.amount <> l.paid - w.amount end
    union all  -- credit has paid for no more than is gone from it
    select c.account from api.credit as c
    left join (select credit_ref, sum(high - low) as used from api.credit_use group by 1) as u using (credit_ref)
    where c.unspent + coalesce(u.used, 0) > c.amount
)
select c.*, w.*, a.*
from (
    select count(*), count(*) filter (where is_pending), count(*) filter (where is_wrong) from checked_call) as c,
(
    select count(*), count(*) filter (where is_open), count(*) filter (where is_pending),
        count(*) filter (where is_wrong)
    from checked_window) as w,
(
    select count(*) from billing.account as a
    left join held as h on h.account = a.billing_account_id left join booked as b using (billing_account_id)
    where a.held <> coalesce(h.amount, 0) or a.available + a.held <> coalesce(b.amount, 0)
        or a.billing_account_id in (select billing_account_id from wrong_advance)) as a"""


class WindowCheck(NamedTuple):
    """The result of `check_windows`.

    Attributes:
        pending_calls: calls whose own run does not have their usage in the ledger.
        wrong_calls: calls whose usage, cost, window or stored ID do not match.
        open_windows: windows that are not posted. They are checked against their accounts' reserved funds.
        pending_windows: windows that are due or posted, and whose amount is not in the ledger.
        wrong_windows: windows whose count, amount, reported quantities or digest are not those of their calls.
        wrong_accounts: accounts whose reserved funds, advances, credit or balance do not follow from calls and the
            ledger.
    """

    calls: int
    pending_calls: int
    wrong_calls: int
    windows: int
    open_windows: int
    pending_windows: int
    wrong_windows: int
    wrong_accounts: int

    @property
    def is_complete(self) -> bool:
        """Whether nothing is wrong or pending."""
        pending = self.pending_calls + self.pending_windows
        return pending + self.wrong_calls + self.wrong_windows + self.wrong_accounts == 0


def check_windows(billing: Connection[Any]) -> WindowCheck:
    """Check all calls, windows and balances. Needs the auditor's rights in billing's database."""
    [row] = billing.execute(_CHECK)
    return WindowCheck(*row)
