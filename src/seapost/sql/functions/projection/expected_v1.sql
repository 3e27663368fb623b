-- Purpose: returns the total number of events that a projection version must apply, for rebuild progress.
-- Locks: none.
-- Errors: none.
create or replace function seapost.projection_expected_v1(p_name text, p_version text)
returns bigint
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select count(*) from seapost.projection_source(p_name, p_version)
$$;
