-- Purpose: refuses to rerun a cancelled or resolved task as part of a selection (TSK-22). It takes the rerun's locks,
--   because a cancellation in review changes no revision.
-- Locks: queue, task
-- Errors: OB012
create or replace function orbit.task_check_selectable(p_queue_id text, p_task_id text)
returns void
language plpgsql
as $$
declare
    v_task constant orbit.tasks := orbit.task_lock(p_queue_id, p_task_id, null);
    v_why constant text := orbit.task_left_out_as(v_task);
begin
    if v_task.state in ('needs_review', 'failed') and v_why is not null then
        raise exception using errcode = 'OB012',
            message = format('task %s was %s, so a batch does not rerun it; rerun it alone', p_task_id, v_why);
    end if;
end $$;
