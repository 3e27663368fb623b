-- Purpose: lists the open exposures that their account's balance covers together with all older ones, oldest first.
--   One that a correction has lowered waits until the ledger has that correction.
-- Locks: none.
-- Errors: none.
create or replace function billing.exposure_covered_v1(p_limit integer)
returns table (case_ref text, account text, state_revision bigint)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select c.case_ref, c.billing_account_id, c.state_revision
    from (
        select t.case_ref, a.billing_account_id, d.state_revision, t.case_requested_event_id as opened,
            d as state, d.settled_amount + d.exposure_amount + d.waived_amount as cost,
            -- An event ID begins with its time.
            a.available - sum(greatest(d.exposure_amount - greatest(billing.advance_paid(d), 0), 0))
                over (partition by a.billing_account_id order by t.case_requested_event_id) as remaining
        from billing.dimension_state as d
        join billing.reservation as r using (billing_reservation_id)
        join billing.account as a using (billing_account_id)
        join billing.transition as t on t.case_ref = d.exposure_case_ref and t.kind = 'request_open'
        where d.exposure_state = 'open' and a.available > 0) as c
    where c.remaining >= 0 and not billing.advance_cancels(c.state, c.cost)
    order by c.opened limit p_limit
$$;
