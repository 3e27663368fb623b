-- Purpose: the number of open revision gaps of a projection version, capped at 10,000; 0 once the version is retired
-- (MET-04).
-- Locks: none.
-- Errors: none.
create or replace function seapost.projection_count_gaps_v1(p_name text, p_version text)
returns bigint
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return coalesce((
        select seapost.projection_open_gaps(p_name, p_version) from seapost.projection_version as v
        where v.projection_name = p_name and v.projection_version = p_version and v.state <> 'retired'), 0);
end $$;
