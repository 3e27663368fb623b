-- Purpose: releases the reservations of the reviews that these records decide, and takes them again for freed records.
-- Locks: the calls, then their accounts, both in order; the caller holds the records.
-- Errors: none.
create or replace function api.review_follow(p_records text[])
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_calls constant text[] := array(select left(i, -8) from unnest(p_records) as i where i like '%/expired');
    v_row record;
begin
    perform from api.call as c where c.call_id = any (v_calls) order by c.call_id for no key update;
    for v_row in
        select v.call_id, v.account, v.held, r.run_id from api.review as v
        left join api.record as r on r.record_id = v.call_id || '/expired'
        where v.call_id = any (v_calls) and (v.run_id is null) <> (r.run_id is null) order by v.account
    loop
        update api.review as v set run_id = v_row.run_id, decided_by = current_setting('oceanway.actor', true)
        where v.call_id = v_row.call_id;
        perform billing.account_hold(
            v_row.account, case when v_row.run_id is null then v_row.held else -v_row.held end, false);
    end loop;
end $$;
