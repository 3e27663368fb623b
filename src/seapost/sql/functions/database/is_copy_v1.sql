-- Purpose: whether an operator has said that this database is a copy (RTY-09).
-- Locks: none.
-- Errors: none.
create or replace function seapost.database_is_copy_v1()
returns boolean
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$ select exists (select from seapost.database_role as r where r.is_copy) $$;
