-- Purpose: closes calls that are past their expiry. One with reported usage counts as succeeded.
-- Locks: the calls, skipping locked ones; then their accounts in order.
-- Errors: none.
-- Returns: how many it closed.
create or replace function api.call_expire_v1(p_limit integer)
returns integer
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_call api.call;
    v_count integer := 0;
begin
    for v_call in
        with due as materialized (
            select * from api.call as c where c.outcome is null and c.expires_at <= now()
            order by c.expires_at limit p_limit for no key update skip locked)
        select * from due as d order by d.account
    loop
        perform api.call_close(v_call, case when v_call.reports = '[]' then 'expired' else 'succeeded' end);
        v_count := v_count + 1;
    end loop;
    return v_count;
end $$;
