-- Purpose: adds to the answer of a cancellation what ends the task, if that is still in review (TSK-13).
-- Locks: none
-- Errors: none
create or replace function orbit.task_with_note(p_task orbit.tasks, p_body text)
returns text
language sql
immutable
as $$
    select case when p_task.state <> 'needs_review' then p_body else left(p_body, -1)
        || ',"note":"the task may have taken effect, so it stays in needs_review; '
        || 'unless its worker still reports an outcome, only resolve ends it"}' end
$$;
