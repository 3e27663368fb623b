-- Purpose: what an unsettled call or run takes of a limit: its reservation, or the cost of its latest report if that is
--   more.
-- Locks: none.
-- Errors: none.
create or replace function api.limit_held(p_reserved numeric, p_price_book bigint, p_reports jsonb)
returns numeric
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
begin
    if p_reports = '[]' then
        return p_reserved;
    end if;
    return greatest(p_reserved, (api.call_cost(p_price_book, p_reports -> -1)).amount);
end $$;
