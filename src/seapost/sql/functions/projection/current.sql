-- Purpose: returns a projection's active version, or null if it is not registered. Cheap enough to call in every query.
-- Locks: none.
-- Errors: none.
create or replace function seapost.projection_current(p_name text)
returns text
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select p.projection_version from seapost.projection_pointer as p where p.projection_name = p_name
$$;
