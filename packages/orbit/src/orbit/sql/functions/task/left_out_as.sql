-- Purpose: why a selection does not rerun a task, `cancelled` or `resolved`; null if it does (TSK-22).
-- Locks: none
-- Errors: none
create or replace function orbit.task_left_out_as(p_task orbit.tasks)
returns text
language sql
stable
as $$
    select case when orbit.task_was_cancelled(p_task) then 'cancelled'
        when orbit.task_was_resolved(p_task.task_id) then 'resolved' end
$$;
