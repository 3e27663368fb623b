-- Purpose: the attempts of a run; `outcome` is succeeded, failed, not_dispatched, or null while there is none.
-- Locks: none.
-- Errors: none.
create or replace function execution.run_progress_v1(p_run text)
returns table (manifest bytea, is_started boolean, outcome text)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select a.document, s.started_at is not null, coalesce(f.result_state, f.disposition_kind)
    from execution.attempt as a
    left join execution.attempt_start as s using (execution_attempt_id)
    left join execution.eligibility_fact as f using (execution_attempt_id)
    where a.run_id = p_run order by a.execution_attempt_id
$$;
