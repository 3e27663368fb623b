-- Purpose: adds the exact text of a running task's progress to its body, if its attempt has reported any (TSK-27).
-- Locks: none
-- Errors: none
create or replace function orbit.task_with_progress(p_task orbit.tasks, p_body text)
returns text
language plpgsql
stable
as $$
begin
    if p_task.state <> 'running' then
        return p_body;
    end if;
    return coalesce((
        select left(p_body, -1) || ',"progress":' || a.progress_json || '}'
        from orbit.task_attempts as a where a.attempt_id = p_task.current_attempt_id), p_body);
end $$;
