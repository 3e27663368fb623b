-- Purpose: returns the most events that a purge may retain. They have to be copied.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_stay_max()
returns int
language sql
immutable
set search_path = pg_catalog, pg_temp
as $$ select 10000 $$;
