-- Purpose: whether a task was cancelled since its last rerun, so that a selection leaves it out (TSK-22). A late result
--   or a resolution can have made it `failed`, and then only the audit log shows the cancellation.
-- Locks: none
-- Errors: none
create or replace function orbit.task_was_cancelled(p_task orbit.tasks)
returns boolean
language sql
stable
as $$
    select (orbit.task_summary(p_task)::json ->> 'review_cause') is not distinct from 'cancelled' or (
        select a.action = 'task.cancelled' from orbit.audit_log as a
        where a.namespace_id = p_task.namespace_id and a.resource_type = 'task' and a.resource_id = p_task.task_id
          and a.action in ('task.cancelled', 'task.rerun')
        order by a.created_at desc limit 1) is true
$$;
