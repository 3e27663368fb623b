-- Purpose: whether a route to some version of a projection concerns this version: it is routed here, or this version
-- handles some version of the event type. A type that it has dropped altogether does not.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_concerns(
    p_name text, p_version text, p_routed_version text, p_event_type text
)
returns boolean
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select p_routed_version = p_version or exists (
        select from seapost.projection_support as u
        where u.projection_name = p_name and u.projection_version = p_version
          and split_part(u.event_type, '@', 1) = split_part(p_event_type, '@', 1))
$$;
