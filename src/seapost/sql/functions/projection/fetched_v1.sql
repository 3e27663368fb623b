-- Purpose: records how far a version's producers in other databases have been read, for projection_held_after_v1.
-- `p_is_whole`: true if all their events were just fetched, false if some were not, null if the version goes without
-- fetching. The other versions have those producers too, so from now on they also wait for a fetch (AMB-39).
-- Locks: the version rows that it changes.
-- Errors: none.
create or replace function seapost.projection_fetched_v1(p_name text, p_version text, p_is_whole boolean)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_first constant uuid := '00000000-0000-0000-0000-000000000000';
    v_through constant uuid := case when p_is_whole then greatest(v_first,
        (select e.event_id from seapost.event as e order by 1 desc limit 1),
        (select a.event_id from seapost.accepted_event as a order by 1 desc limit 1)) end;
begin
    update seapost.projection_version as v set fetched_through = v_through
    where v.projection_name = p_name and v.projection_version = p_version and p_is_whole is not false
      and v.fetched_through is distinct from v_through;
    update seapost.projection_version as v set fetched_through = v_first
    where v.projection_name = p_name and v.fetched_through is null and v.state <> 'retired' and p_is_whole is not null;
end $$;
