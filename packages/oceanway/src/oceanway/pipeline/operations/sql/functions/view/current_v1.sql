-- Purpose: returns the active projection version, which queries use by default (SET-30).
-- Locks: none.
-- Errors: none.
create or replace function operations.view_current_v1()
returns text
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$ select seapost.projection_current('operations') $$;
