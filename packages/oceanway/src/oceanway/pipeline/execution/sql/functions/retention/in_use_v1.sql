-- Purpose: returns the runs that cannot be purged: the run or an attempt is unfinished, has an open conflict, or has an
--   event that is still in the outbox.
-- Locks: none.
-- Errors: none.
create or replace function execution.retention_in_use_v1(p_keys text[])
returns setof text
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select r.run_id from execution.run_execution as r left join execution.run_finalization as f using (run_id)
    where r.run_id = any (p_keys) and (f.closed_event_id is null
        or exists (select from seapost.event as e where e.event_id = f.closed_event_id offset 0)
        or exists (
            select from execution.finalization_conflict as c where c.run_id = r.run_id and c.repaired_at is null))
    union
    select a.run_id from execution.attempt as a left join execution.eligibility_fact as f using (execution_attempt_id)
    where a.run_id = any (p_keys) and (f.finalized_event_id is null
        or exists (select from seapost.event as e where e.event_id = f.finalized_event_id offset 0)
        or exists (
            select from execution.eligibility_conflict as c
            where c.execution_attempt_id = a.execution_attempt_id and c.repaired_at is null))
$$;
