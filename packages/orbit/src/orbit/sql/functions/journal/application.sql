-- Purpose: the application of a result. A row from before migration 0016 has none of its own and takes its task's,
--   which is null once retention has deleted the task (AUT-15).
-- Locks: none
-- Errors: none
create or replace function orbit.journal_application(p_application_id text, p_task_id text)
returns text
language sql
stable
as $$
    select coalesce(p_application_id, (select t.application_id from orbit.tasks as t where t.task_id = p_task_id))
$$;
