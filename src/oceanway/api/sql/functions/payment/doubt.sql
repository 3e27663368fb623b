-- Purpose: why an operator must check the amounts of a booked payment, or null (REF-68). p_refunded is the
--   result of payment_taken.
--   `posted_by_hand`: nothing says whether an operator's refund or chargeback is the one that Stripe reports.
--   `refunds_differ`: Stripe reports refunds singly, and a charge's total exceeds them.
-- Locks: none.
-- Errors: none.
create or replace function api.payment_doubt(p_payment api.payment, p_top_up text, p_refunded numeric)
returns text
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    with event as (
        select e.*, e.received_at > coalesce(p_payment.dismissed_at, '-infinity') as is_new
        from api.payment_event as e
        where e.payment_id = p_payment.payment_id and e.kind in ('refund', 'refund_total', 'dispute')
    )
    select case
        when exists (
            select from billing.deposit as d
            join event as e on e.is_new and (e.kind = 'dispute') = starts_with(d.deposit_ref, '|chargeback')
            where d.billing_account_id = p_payment.account and d.origin_ref = p_top_up
              and strpos(d.deposit_ref, p_top_up || '|') = 0)
        then 'posted_by_hand'
        when exists (select from event as e where e.is_new and e.kind <> 'dispute')
            and exists (select from event as e where e.kind = 'refund' and e.stage = 0)
            and p_refunded > (
                select coalesce(sum(r.amount), 0) from (
                    select max(e.amount) from event as e where e.kind = 'refund'
                    group by e.subject having max(e.stage) = 0) as r (amount))
        then 'refunds_differ' end
$$;
