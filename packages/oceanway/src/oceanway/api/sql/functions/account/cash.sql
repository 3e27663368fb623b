-- Purpose: the top-ups, refunds and voids of a statement. p_before and p_after are account_funds of its bounds, as they
--   were when it was computed. Entries are posted under the account's lock, and each kind has one sign, so such a sum
--   tells which entries had been posted. `is_netted` marks the reversals of Stripe's entries that an entry by hand has
--   replaced or a late event has moved (REF-68), unless they exceed the statement's refunds, which cannot be negative.
-- Locks: none.
-- Errors: none.
create or replace function api.account_cash(
    p_account text, p_start timestamptz, p_before jsonb, p_end timestamptz, p_after jsonb
)
returns table (entry billing.deposit, is_netted boolean)
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    with dated as (
        select d as entry, d.*, abs(sum(d.amount) over w) <= abs((p_after ->> d.kind)::numeric) as is_stated,
            t.at < p_start and abs(sum(d.amount) filter (where t.at < p_start) over w)
                <= abs((p_before ->> d.kind)::numeric) as was_stated
        from billing.deposit as d cross join coalesce(d.occurred_at, d.booked_at) as t (at)
        where d.billing_account_id = p_account and d.kind in ('top_up', 'refund', 'void') and t.at < p_end
        window w as (partition by d.kind order by d.booked_at, d.deposit_ref)
    ), own as (  -- Up to release 0.6.0 a replacement had no mark. It follows an entry by hand, not an event.
        select d.*, d.kind = 'top_up' and strpos(d.deposit_ref, d.origin_ref || '|') > 0 is true
          and (d.deposit_ref like '%.netted' or exists (
            select from billing.deposit as h
            where h.billing_account_id = p_account and h.kind = 'refund' and h.booked_at < d.booked_at
              and strpos(h.deposit_ref, h.origin_ref || '|') > 0 is not true and h.booked_at > (
                select max(e.received_at) from api.payment as p cross join api.payment_events(p.payment_id) as e
                where p.account = p_account and p.top_up = d.origin_ref and e.received_at < d.booked_at)))
            as is_replaced
        from dated as d where d.is_stated and d.was_stated is not true
    )
    select o.entry, o.is_replaced and sum(o.amount) filter (where o.is_replaced or o.kind = 'refund') over () <= 0
    from own as o
$$;
