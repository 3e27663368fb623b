-- Purpose: counts a projection version's aggregates whose last event exists in the source with the same aggregate and
-- revision.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_last_events(p_name text, p_version text)
returns table (member_count bigint)
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set enable_nestloop = off  -- without statistics, as after a rebuild, the planner may compare every pair of rows
as $$
begin
    return query  -- RETURN QUERY allows a parallel plan
    select count(*)
    from seapost.source_events as s
    join seapost.projection_aggregate as a on a.last_event_id = s.event_id and a.revision = s.aggregate_revision
     and a.aggregate_kind = s.aggregate_kind and a.aggregate_id = s.aggregate_id
    where a.projection_name = p_name and a.projection_version = p_version and a.revision > 0;
end $$;
