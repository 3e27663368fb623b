-- Purpose: a page of the tasks of a namespace, after the task p_after_id (OPS-08). Null filters match everything.
-- Locks: none
-- Errors: OB006 queue, OB008 p_after_id, OB026 namespace or application
create or replace function orbit.admin_list_tasks_v1(
    p_namespace text, p_application text, p_queue text, p_states text[], p_limit integer, p_after_id text
)
returns setof text
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_namespace_id text := orbit.namespace_named(p_namespace);
    v_after timestamptz := (select t.created_at from orbit.tasks as t where t.task_id = p_after_id);
    v_queue_ids text[] := array(
        select q.queue_id from orbit.queues as q
        where q.namespace_id = v_namespace_id and (p_queue is null or q.name = p_queue));
begin
    if p_application is not null then
        perform orbit.application_named(p_namespace, p_application);
    end if;
    if p_queue is not null and cardinality(v_queue_ids) = 0 then
        raise exception using errcode = 'OB006', message = 'the queue does not exist';
    end if;
    if p_after_id is not null and v_after is null then
        raise exception using errcode = 'OB008', message = format('task %s was not found', left(p_after_id, 64));
    end if;
    return query select p.body from orbit.task_page(array(
        select a.application_id::text from orbit.applications as a
        where a.namespace_id = v_namespace_id and (p_application is null or a.name = p_application)),
        v_queue_ids, p_states, p_limit, v_after, p_after_id) as p;
end $$;
