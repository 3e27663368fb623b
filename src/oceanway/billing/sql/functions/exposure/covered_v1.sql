-- Purpose: lists the open exposures that their account's balance covers together with all older ones, oldest first.
--   Those of a reservation with an advance wait, because the ledger has yet to get a correction that may cancel them.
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
            d.billing_reservation_id,
            -- An event ID begins with its time.
            a.available - sum(d.exposure_amount)
                over (partition by a.billing_account_id order by t.case_requested_event_id) as remaining
        from billing.dimension_state as d
        join billing.reservation as r using (billing_reservation_id)
        join billing.account as a using (billing_account_id)
        join billing.transition as t on t.case_ref = d.exposure_case_ref and t.kind = 'request_open'
        where d.exposure_state = 'open' and a.available > 0) as c
    where c.remaining >= 0
      and not exists (select from billing.advance as v where v.billing_reservation_id = c.billing_reservation_id)
    order by c.opened limit p_limit
$$;
