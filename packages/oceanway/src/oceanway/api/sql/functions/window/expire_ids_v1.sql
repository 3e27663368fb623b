-- Purpose: examines the next 5,000 IDs after p_after, and deletes those before the horizon whose call is purged. Then
--   raises the horizon to p_age ago, so that it is committed before a later call deletes anything below it. Records
--   without a time, and runs, keep their IDs. Returns the next cursor, or null at the end.
-- Locks: the IDs deleted; the horizon.
-- Errors: none.
create or replace function api.window_expire_ids_v1(p_age interval, p_after text)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_page constant text[] := array(
        select r.record_id from api.record as r where r.record_id > p_after order by r.record_id limit 5000);
begin
    delete from api.record as r
    where r.record_id = any (v_page)
      and r.occurred_at < least(now() - p_age, (select h.occurred_at from api.record_horizon as h))
          - interval '8 days'  -- a log can date a call by its end, up to a week after its admission
      and not exists (select from api.call as c where c.call_id = r.run_id)
      and not exists (select from api.run as a where a.run_id = r.run_id);
    update api.record_horizon as h set occurred_at = now() - p_age where h.occurred_at < now() - p_age;
    return v_page[5000];
end $$;
