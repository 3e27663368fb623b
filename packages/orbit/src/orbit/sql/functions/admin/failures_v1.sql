-- Purpose: the beginning of the result of each failed attempt of a task, by the attempt's number (OPS-08).
-- Locks: none
-- Errors: none
create or replace function orbit.admin_failures_v1(p_task_id text)
returns table (number integer, failure text)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select a.number, a.failure from orbit.task_attempts as a where a.task_id = p_task_id and a.failure is not null
$$;
