-- Purpose: the last event that a rebuild or follower may apply to a version, or null for no limit. Other databases
-- deliver only the types of the version that readers see. A version that handles more must not pass the last fetch
-- from them, or it would apply the events of the next fetch after newer ones. Nor may a former version pass the
-- deliveries that its serial queue still has (AMB-39, ORD-02).
-- Locks: none.
-- Errors: none.
create or replace function seapost.projection_held_after_v1(p_name text, p_version text)
returns uuid
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = on  -- the tables are small, and the caller disables it
as $$
begin
    return least(case when p_version <> seapost.projection_current(p_name)
        then seapost.line_first(p_name, p_version) end, (
        select v.fetched_through from seapost.projection_version as v
        where v.projection_name = p_name and v.projection_version = p_version and v.fetched_through is not null
          and exists (
              select u.event_type, u.schema_version from seapost.projection_support as u
              where u.projection_name = p_name and u.projection_version = p_version
              except
              select u.event_type, u.schema_version from seapost.projection_support as u
              where u.projection_name = p_name and u.projection_version = seapost.projection_current(p_name))
          and (select a.event_id from seapost.accepted_event as a order by 1 desc limit 1) is not null));
end $$;
