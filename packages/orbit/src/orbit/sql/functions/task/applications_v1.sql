-- Purpose: the applications of some tasks and attempts, whose waiting pulls a result should wake (WSS-17).
-- Locks: none
-- Errors: none
create or replace function orbit.task_applications_v1(p_task_ids text[], p_attempt_ids text[])
returns text[]
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set plan_cache_mode = force_generic_plan
as $$
begin
    return array(
        select distinct (select t.application_id from orbit.tasks as t where t.task_id = g.task_id)
        from unnest(p_task_ids || array(
            select a.task_id::text from orbit.task_attempts as a where a.attempt_id = any (p_attempt_ids)
        )) as g (task_id));
end $$;
