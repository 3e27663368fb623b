-- Purpose: a task as lists show it: with the reason, without input and result, which can be 1 MiB each.
-- Locks: none
-- Errors: none
create or replace function orbit.task_summary(p_task orbit.tasks)
returns text
language plpgsql
stable
as $$
begin
    p_task.result_json := null;
    return left(orbit.task_body(p_task), -length('"result":null}'))
        || '"reason":' || coalesce(to_json(p_task.reason), 'null') || '}';
end $$;
