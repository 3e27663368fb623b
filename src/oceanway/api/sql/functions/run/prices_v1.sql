-- Purpose: run_prices_v2 without the rules.
-- Locks: none.
-- Errors: none; no row for an unknown run.
create or replace function api.run_prices_v1(p_run text)
returns table (prices jsonb, units text[])
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return query select p.prices, p.units from api.run_prices_v2(p_run) as p;
end $$;
