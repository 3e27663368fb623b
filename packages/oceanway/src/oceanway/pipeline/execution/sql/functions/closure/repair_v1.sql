-- Purpose: resolves the open conflict about a run's closure, so that reads return the fact again. Returns whether there
--   was one.
-- Locks: the conflict row.
-- Errors: none.
create or replace function execution.closure_repair_v1(p_subject text)
returns boolean
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform pg_logical_emit_message(true, 'oceanway', '');  -- a no-op retry also waits for synchronous standbys
    update execution.finalization_conflict as c set repaired_at = clock_timestamp()
    where c.run_id = p_subject and c.repaired_at is null;
    return found;
end $$;
