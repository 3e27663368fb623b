-- Purpose: returns the runs that cannot be purged: they are not finalized, or have debt, a dimension that is not caught
--   up, or an event that is still in the outbox.
-- Locks: none.
-- Errors: none.
create or replace function billing.retention_in_use_v1(p_keys text[])
returns setof text
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select k.run_id from unnest(p_keys) as k (run_id) left join billing.reservation as r using (run_id)
    where r.state is distinct from 'finalized' or r.exposure_open > 0
       or exists (
           select from billing.settlement_inbox as i
           join billing.catch_up_fence as c using (settlement_dimension_id)
           where i.billing_reservation_id = r.billing_reservation_id and c.state <> 'caught_up')
       or exists (
           select from billing.retention_events(r.billing_reservation_id) as v (event_id)
           where exists (select from seapost.event as e where e.event_id = v.event_id offset 0))
$$;
