-- Purpose: whether an ID has ever named a run or call, even one that is purged.
-- Locks: none.
-- Errors: none.
create or replace function api.record_is_known_v1(p_id text)
returns boolean
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select exists (select from api.record as r where r.record_id = p_id and r.run_id = p_id)
$$;
