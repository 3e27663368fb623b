-- Purpose: whether call_post has work to do for a call that is due. It waits until the ledger has what the call's own
--   runs have reported.
-- Locks: none.
-- Errors: none.
create or replace function api.call_is_postable(p_call api.call)
returns boolean
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select not exists (
        select from unnest(api.call_run_ids(p_call.call_id)) as i (run_id)
        cross join lateral api.run_read(i.run_id) as r
        where r.state <> 'settled'
            or (exists (select from billing.advance as v where v.billing_reservation_id = i.run_id and v.amount <> 0)
                and not exists (select from billing.accepted_charge as c where c.billing_reservation_id = i.run_id)))
$$;
