-- Purpose: each started task's attempts and limits as a line of a history. Null is every namespace.
-- Locks: none
-- Errors: none
create or replace function orbit.history_tasks_v1(p_namespace text)
returns setof text
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
select json_build_object(
           'op', 'task', 'task', t.task_id, 'max_attempts', t.max_attempts, 'spare_attempts', t.spare_attempts,
           'starts', count(*), 'failures', count(*) filter (where a.state in ('FAILED', 'EXPIRED')))::text
from orbit.tasks as t
join orbit.task_attempts as a on a.task_id = t.task_id
join orbit.namespaces as n on n.namespace_id = t.namespace_id
where p_namespace is null or n.name = p_namespace
group by t.task_id
$$;
