-- Purpose: whether a credential may see a task (TSK-16): the task belongs to its application (or, with
--   p_whole_namespace, its namespace) and to a queue in its scope. These values never change, so no lock is needed.
--   A customer never sees the whole namespace (AUT-15). False for a null task.
-- Locks: none
-- Errors: none
create or replace function orbit.task_visible(
    p_credential orbit.credentials, p_task orbit.tasks, p_whole_namespace boolean
)
returns boolean
language plpgsql
stable
as $$
begin
    return p_task.namespace_id is not distinct from p_credential.namespace_id
        and (p_whole_namespace and not p_credential.own_results or p_task.application_id = p_credential.application_id)
        and orbit.access_queue_in_scope(p_credential, p_task.queue_id);
end $$;
