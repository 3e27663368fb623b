-- Purpose: those of the IDs that are taken.
-- Locks: none.
-- Errors: none.
create or replace function api.record_find_v1(p_ids text[])
returns setof text
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select r.record_id from api.record as r where r.record_id = any (p_ids) and r.fingerprint <> ''
$$;
