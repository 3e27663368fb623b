-- Purpose: a new run ID of the same tenant as p_id.
-- Locks: none.
-- Errors: none.
create or replace function api.record_new_run(p_id text, p_kind text)
returns text
language sql
set search_path = pg_catalog, pg_temp
as $$
    select concat(substring(p_id from '^ow[.]api/[^|]+[|]'), p_kind, '-', gen_random_uuid())
$$;
