-- Purpose: what a payment's own entries would have taken by each date, had every event and entry by hand come on its
--   date (REF-68). `refunded` and `disputed` are Stripe's totals then, and `is_return` marks cash that came back.
-- Locks: none.
-- Errors: none.
create or replace function api.payment_history(p_payment api.payment, p_paid api.payment_event)
returns table (at timestamptz, taken numeric, refunded numeric, disputed numeric, is_return boolean)
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_step record;
    v_change numeric;
    v_changes numeric[] := '{}';
    v_by_hand numeric := 0;
begin
    select 0, 0, 0 into taken, refunded, disputed;
    for v_step in
        with event as (
            select e.* from api.payment_events(p_payment.payment_id) as e
            where e.kind in ('refund', 'refund_total', 'dispute')
        ), step as (
            select distinct t as at, 0 as by_hand, false as is_void, false as follows_event
            from event as e cross join unnest(array[e.created_at, e.subject_created_at]) as t where t is not null
            union all
            select h.at, h.amount, h.kind = 'void', exists (
                select from event as e where e.created_at <= h.at and (e.received_at > h.booked_at or h.kind <> 'void'
                    and (e.amount = h.amount or e.subject = regexp_replace(h.reference, '^.*[|]', ''))))
            from api.payment_entries(p_payment) as h where not h.is_own
        )
        select * from step as s cross join api.payment_share(p_payment, p_paid, s.at) order by s.at, abs(s.by_hand)
    loop
        continue when (v_step.refunded, v_step.disputed, v_step.by_hand) = (refunded, disputed, 0);
        v_change := v_step.refunded + v_step.disputed - refunded - disputed;
        v_changes := v_changes || v_change;
        v_by_hand := v_by_hand + v_step.by_hand;
        if v_step.by_hand > 0 and (v_step.follows_event or not v_step.is_void and v_step.by_hand = any (v_changes)) then
            taken := taken - v_step.by_hand;  -- it repeats what Stripe took earlier
        end if;
        select v_step.at, v_step.refunded, v_step.disputed, v_change < 0 into at, refunded, disputed, is_return;
        taken := greatest(0, taken + least(v_change, 0), refunded + disputed - greatest(v_by_hand, 0));
        return next;
    end loop;
end $$;
