-- Purpose: returns the attempts of runs, which are the keys of a purge in the gateway and in metering.
-- Locks: none.
-- Errors: none.
create or replace function execution.retention_attempts_v1(p_runs text[])
returns table (attempt_id text, run_id text)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select a.execution_attempt_id, a.run_id from execution.attempt as a where a.run_id = any (p_runs)
$$;
