-- Purpose: counts a projection version's open revision gaps, up to 10,000 (MET-04). Disabling sorts forces the index of
-- open gaps, so resolved ones are never read.
-- Locks: none.
-- Errors: none.
create or replace function seapost.projection_open_gaps(p_name text, p_version text)
returns bigint
language sql
stable
set search_path = pg_catalog, pg_temp
set enable_sort = off
set jit = off
as $$
    select count(*) from (
        select from seapost.projection_gap as g
        where g.projection_name = p_name and g.projection_version = p_version and g.resolved_at is null
        order by g.first_seen_at limit 10000) as o  -- only the index of open gaps has this order
$$;
