-- Purpose: reads a task of the credential's application without a lock, to determine which rows to lock (section 27).
--   Missing and hidden tasks raise the same error (TSK-16). A customer gets no reason (AUT-19).
-- Locks: none
-- Errors: OB008 missing or hidden
create or replace function orbit.task_read(p_credential orbit.credentials, p_task_id text)
returns orbit.tasks
language plpgsql
stable
as $$
declare
    v_task orbit.tasks;
begin
    select * into v_task from orbit.tasks as t where t.task_id = p_task_id;
    if not orbit.task_visible(p_credential, v_task, false) then
        raise exception using errcode = 'OB008', message = format('task %s was not found', left(p_task_id, 64));
    end if;
    if p_credential.own_results then
        v_task.reason := null;
    end if;
    return v_task;
end $$;
