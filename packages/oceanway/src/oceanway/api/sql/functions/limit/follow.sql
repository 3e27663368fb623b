-- Purpose: adds p_calls to the limits' count of each expired call that one of these records decides: -1 when the record
--   is stored, because its run then counts in the call's place, and 1 when it is freed.
-- Locks: the accounts in order; the caller holds the records and their calls.
-- Errors: none.
create or replace function api.limit_follow(p_records text[], p_calls integer)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_calls constant text[] := array(select left(i, -8) from unnest(p_records) as i where i like '%/expired');
    v_call api.call;
begin
    for v_call in select * from api.call as c where c.call_id = any (v_calls) and c.tags is not null order by c.account
    loop
        perform from billing.account as a where a.billing_account_id = v_call.account for no key update;
        perform api.limit_count(v_call.account, v_call.tags, v_call.occurred_at, p_calls, 0, 0);
    end loop;
end $$;
