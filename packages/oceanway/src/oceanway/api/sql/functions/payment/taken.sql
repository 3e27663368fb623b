-- Purpose: what refunds and disputes have taken back of a payment by p_until, in its own currency. It depends on the
--   set of its events, not on their order of arrival (REF-68).
--   A charge reports the total of its refunds at one time, which includes those that failed later. Each such total
--   gives a lower bound, and so does the sum of the refunds that were reported singly.
-- Locks: none.
-- Errors: none.
create or replace function api.payment_taken(
    p_payment text, p_currency text, p_until timestamptz, out refunded numeric, out disputed numeric
)
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    with event as (
        select * from api.payment_events(p_payment) as e
        where e.currency = p_currency and least(e.subject_created_at, e.created_at) <= p_until
    ), refund as (
        select max(e.amount) as amount, min(e.subject_created_at) as created_at,
            min(e.created_at) filter (where e.stage > 0 and e.created_at <= p_until) as failed_at
        from event as e where e.kind = 'refund' group by e.subject
    ), dispute as (
        select distinct on (e.subject) e.amount from event as e where e.kind = 'dispute'
        order by e.subject, e.created_at desc, e.stage desc, e.amount
    )
    select greatest(
            (select coalesce(sum(r.amount), 0) from refund as r where r.failed_at is null),
            (select max(t.amount + (
                select coalesce(sum(case
                    when r.failed_at is null and r.created_at > t.created_at then r.amount
                    when t.created_at between r.created_at and r.failed_at then -r.amount end), 0)
                from refund as r))
             from event as t where t.kind = 'refund_total')),
        (select coalesce(sum(d.amount), 0) from dispute as d)
$$;
