-- Purpose: what an account has been charged for a call or whole run, without its debt.
-- Locks: none.
-- Errors: none.
create or replace function api.call_total(p_call text)
returns numeric
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
begin
    return coalesce((select c.amount from api.call as c where c.call_id = p_call), 0)
        + (select sum(billing.advance_cost(i.run_id)) from unnest(api.call_run_ids(p_call)) as i (run_id));
end $$;
