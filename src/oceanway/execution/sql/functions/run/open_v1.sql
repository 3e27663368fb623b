-- Purpose: run_open_v2 without the currencies.
-- Locks: as run_open_v2.
-- Errors: as run_open_v2.
-- Returns: how many are new.
create or replace function execution.run_open_v1(p_manifests bytea[])
returns integer
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    select execution.run_open_v2(p_manifests, '{}')
$$;
