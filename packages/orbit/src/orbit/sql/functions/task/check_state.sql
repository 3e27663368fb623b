-- Purpose: rejects a change to a locked task whose state or revision is not the expected one.
-- Locks: none
-- Errors: OB008 missing or deleted, OB012 state, OB014 revision
create or replace function orbit.task_check_state(p_task orbit.tasks, p_states text[], p_expected_revision bigint)
returns void
language plpgsql
immutable
as $$
begin
    if p_task.task_id is null then
        raise exception using errcode = 'OB008', message = 'the task was not found';
    end if;
    if p_task.state <> all(p_states) then
        raise exception using errcode = 'OB012', message = format('task %s is %s', p_task.task_id, p_task.state);
    end if;
    if p_task.revision <> p_expected_revision then
        raise exception using errcode = 'OB014',
            message = format('task %s has revision %s', p_task.task_id, p_task.revision),
            detail = format('{"current_revision":%s}', p_task.revision);
    end if;
end $$;
