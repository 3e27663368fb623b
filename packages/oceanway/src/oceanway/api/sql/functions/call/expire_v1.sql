-- Purpose: closes calls that are past their expiry. One with reported usage counts as succeeded. A broken stream is
--   closed already; it loses its reservation, and stays in review.
-- Locks: the calls, skipping locked ones; then their accounts in order.
-- Errors: none.
-- Returns: how many calls it handled.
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
            order by c.expires_at limit p_limit for no key update skip locked
        ), broken as materialized (
            select c.* from (
                select v.call_id from api.review as v where v.held_until <= now() and v.held > 0 and v.run_id is null
                order by v.held_until limit p_limit - (select count(*) from due)) as r
            cross join lateral (
                select * from api.call as o where o.call_id = r.call_id for no key update skip locked) as c)
        select * from due union all select * from broken order by account
    loop
        if v_call.outcome is null then
            perform api.call_close(v_call, case when v_call.reports = '[]' then 'expired' else 'succeeded' end);
        else
            update api.review as v set held = 0 where v.call_id = v_call.call_id and v.held > 0 and v.run_id is null;
            continue when not found;  -- decided or released before the call was locked
            perform billing.account_hold(v_call.account, -v_call.reserved, false);
            perform api.credit_end(v_call.account);
        end if;
        v_count := v_count + 1;
    end loop;
    return v_count;
end $$;
