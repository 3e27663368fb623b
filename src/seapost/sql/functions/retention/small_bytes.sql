-- Purpose: returns the largest size of a partition that a split scans under a lock. That takes a few milliseconds per
-- table.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_small_bytes()
returns bigint
language sql
immutable
set search_path = pg_catalog, pg_temp
as $$ select 8388608::bigint $$;
