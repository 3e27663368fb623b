-- Purpose: makes the message of a paused database name an application's own command `restored`, which covers all its
-- databases.
-- Locks: the database_role row.
-- Errors: 23502 the name is null.
create or replace function seapost.database_set_program_v1(p_program text)
returns void
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$ update seapost.database_role as r set program = p_program where r.program is distinct from p_program $$;
