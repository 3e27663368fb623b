-- Purpose: rejects a correction of a sealed run.
-- Locks: none.
-- Errors: OW001.
create or replace function api.guard_sealed()
returns trigger
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    raise exception using errcode = 'OW001',
        message = 'usage: the run is older than the retention period and can no longer be corrected';
end $$;
