-- Purpose: the refunds, voids and chargebacks of a payment: its own, which Stripe's events have posted, and those by
--   hand that count toward Stripe's (REF-68). `amount` is what an entry took.
-- Locks: none.
-- Errors: none.
create or replace function api.payment_entries(p_payment api.payment)
returns table (reference text, kind text, amount numeric, at timestamptz, booked_at timestamptz, is_own boolean)
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select d.deposit_ref, d.kind, -d.amount, coalesce(d.occurred_at, d.booked_at), d.booked_at, k.is_own
    from billing.deposit as d join billing.deposit as t on t.deposit_ref = p_payment.top_up
    cross join lateral (values (strpos(d.deposit_ref, p_payment.top_up || '|') > 0)) as k (is_own)
    where d.billing_account_id = p_payment.account and coalesce(d.origin_ref, t.deposit_ref) = t.deposit_ref
      and (d.kind = 'refund' or starts_with(d.deposit_ref, '|')) and (k.is_own or not p_payment.separate @> d.booked_at)
      and (d.origin_ref is not null or d.booked_at > coalesce(t.occurred_at, t.booked_at))
      and (d.origin_ref is not null or starts_with(d.deposit_ref, '|') or not exists (
        -- The dismissal of another payment has used this refund up first. `separate` leaves the two times equal.
        select from api.payment as p join billing.deposit as u on u.deposit_ref = p.top_up
        where p.account = p_payment.account and p.by_hand >= -d.amount and p.dismissed_at > p.checked_at
          and d.booked_at between coalesce(u.occurred_at, u.booked_at) and p.checked_at
          and p_payment.checked_at not between d.booked_at and p.checked_at))
$$;
