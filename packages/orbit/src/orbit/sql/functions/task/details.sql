-- Purpose: a task with the exact text of its input, result and progress (SRC-19).
-- Locks: none
-- Errors: none
create or replace function orbit.task_details(p_task orbit.tasks)
returns text
language plpgsql
stable
as $$
begin
    return orbit.task_with_progress(p_task,
        left(orbit.task_summary(p_task), -1) || ',"available_at":"' || orbit.time_text(p_task.available_at)
        || '","input":' || p_task.input_json || ',"result":' || coalesce(p_task.result_json, 'null') || '}');
end $$;
