-- Purpose: keeps the attempt that is ending from counting towards max_attempts, and returns the task (TSK-24). The
--   limit of ten ends a task that can never finish, and max_attempts 1 promises one start. The caller holds the task.
-- Locks: none
-- Errors: none
create or replace function orbit.task_spare_attempt(p_task_id text, p_is_suspect boolean)
returns orbit.tasks
language plpgsql
as $$
declare
    v_task orbit.tasks;
begin
    update orbit.tasks as t set spare_attempts = t.spare_attempts + 1, is_suspect = t.is_suspect or p_is_suspect
    where t.task_id = p_task_id and t.max_attempts > 1 and t.spare_attempts < 10;
    select * into v_task from orbit.tasks as t where t.task_id = p_task_id;
    return v_task;
end $$;
