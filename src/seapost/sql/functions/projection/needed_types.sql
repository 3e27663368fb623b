-- Purpose: the event types, without their versions, that a projection version handles or that a delivery set routes to
-- it. It never passes over one of them: an unknown version of such a type is an event that it needs and cannot read.
-- Locks: none.
-- Errors: none.
create or replace function seapost.projection_needed_types(p_name text, p_version text)
returns text[]
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set enable_seqscan = on  -- the tables are small, and the callers disable it
as $$
begin
    return array(
        select split_part(u.event_type, '@', 1) from seapost.projection_support as u
        where u.projection_name = p_name and u.projection_version = p_version
        union
        select split_part(m.event_type, '@', 1) from seapost.delivery_set_member as m
        where m.projection_name = p_name and m.projection_version = p_version);
end $$;
