-- Purpose: the cost of a call or whole run that is neither charged nor waived.
-- Locks: none.
-- Errors: none.
create or replace function api.call_debt(p_call text)
returns numeric
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_runs constant text[] := api.call_run_ids(p_call);
begin
    return (select coalesce(sum(r.exposure_open), 0) from billing.reservation as r where r.run_id = any (v_runs))
        + (select coalesce(sum(v.debt), 0) from billing.advance as v where v.billing_reservation_id = any (v_runs));
end $$;
