-- Purpose: the refunds, voids and chargebacks that were posted by hand for a payment, or for no top-up, and that no
--   operator has checked (REF-68): their sum, the part that has the ID or amount of one of Stripe's, and the time of
--   the last. `posted` is what Stripe's events have taken.
-- Locks: none.
-- Errors: none.
create or replace function api.payment_by_hand(
    p_payment api.payment, out amount numeric, out repeated numeric, out last_at timestamptz, out posted numeric
)
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    with entry as (
        select * from api.payment_entries(p_payment)
    ), booking as (  -- payment_post can divide one among months
        select sum(o.amount) as amount from entry as o where o.is_own
        group by substring(o.reference from '[|]([^|.]+)[^|]*$')
    )
    select coalesce(sum(d.amount), 0), coalesce(sum(d.amount) filter (where d.kind <> 'void' and (
            abs(d.amount) in (select b.amount from booking as b) or exists (
                select from api.payment_events(p_payment.payment_id) as e
                where e.kind in ('refund', 'refund_total', 'dispute')
                  and (e.amount = abs(d.amount) or e.subject = regexp_replace(d.reference, '^.*[|]', ''))))), 0),
        max(d.booked_at), (select coalesce(sum(o.amount), 0) from entry as o where o.is_own and o.kind <> 'void')
    from entry as d where not d.is_own and d.booked_at > p_payment.checked_at
$$;
