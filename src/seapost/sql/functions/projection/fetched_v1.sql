-- Purpose: records how far a version's producers in other databases have been read, for projection_held_after_v1.
-- `p_is_whole`: true if all their events were just fetched, false if some were not, null if the version goes without
-- fetching. `p_through` is the newest event that was here before the fetch, or that it saw. The other versions have
-- those producers too, so from now on they also wait for a fetch (AMB-39).
-- Locks: the version rows that it changes.
-- Errors: none.
create or replace function seapost.projection_fetched_v1(
    p_name text, p_version text, p_is_whole boolean, p_through uuid
)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_first constant uuid := '00000000-0000-0000-0000-000000000000';
    v_through constant uuid := case when p_is_whole then greatest(v_first, p_through) end;
begin
    update seapost.projection_version as v set fetched_through = v_through
    where v.projection_name = p_name and v.projection_version = p_version and p_is_whole is not false
      and v.fetched_through is distinct from v_through;
    update seapost.projection_version as v set fetched_through = v_first
    where v.projection_name = p_name and v.fetched_through is null and v.state <> 'retired' and p_is_whole is not null;
end $$;
