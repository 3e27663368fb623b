-- Purpose: returns the cutover snapshot (the candidate) while a cutover to this version is in progress, otherwise null.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_candidate(p_name text, p_version text)
returns bytea
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select k.candidate from seapost.projection_cutover as k
    where k.projection_name = p_name and k.to_version = p_version and k.phase <> 'switched'
$$;
