-- Purpose: those of the tasks that a selection does not rerun, and why (TSK-22).
-- Locks: none
-- Errors: none
create or replace function orbit.admin_left_out_tasks_v1(p_task_ids text[])
returns table (task_id text, why text)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select t.task_id::text, w.why from orbit.tasks as t, orbit.task_left_out_as(t) as w (why)
    where t.task_id = any (p_task_ids) and w.why is not null order by t.created_at, t.task_id
$$;
