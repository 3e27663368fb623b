-- Purpose: whether a resolution made a task `failed` (TSK-14): it came from review, and no worker's result ended that.
--   State events and receipts last as long as their task, whereas the audit log may be deleted sooner.
-- Locks: none
-- Errors: none
create or replace function orbit.task_was_resolved(p_task_id text)
returns boolean
language plpgsql
stable
as $$
begin
    return exists (
        select from orbit.tasks as t
        join orbit.events as e on e.task_id = t.task_id and e.task_revision = t.revision
        join orbit.events as earlier on earlier.task_id = t.task_id and earlier.task_revision = t.revision - 1
        where t.task_id = p_task_id and t.state = 'failed' and earlier.type = 'task.needs_review'
          and not exists (
              select from orbit.execution_receipts as r where r.attempt_id = e.attempt_id and r.event_id = e.event_id));
end $$;
