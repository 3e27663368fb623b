-- Purpose: a page of the tasks in one state, as JSON: finished tasks newest first, others oldest first. A null queue
--   or application name matches all. Reads at most one page per application and queue from tasks_list_idx, and no input
--   or result.
-- Locks: none
-- Errors: none
create or replace function orbit.status_tasks_v2(
    p_queue_id text, p_application text, p_state text, p_after_created_at timestamptz, p_after_id text, p_limit integer
)
returns setof text
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_newest constant boolean := p_state in ('succeeded', 'failed', 'cancelled');
begin
    return query select row_to_json(b)::text from (
        select f.*, n.name as namespace, a.name as application, q.name as queue, q.queue_id,
            f.state = 'failed' and orbit.task_was_resolved(f.task_id) as is_resolved,
            (select p.state from orbit.task_attempts as p where p.attempt_id = f.current_attempt_id) as attempt_state
        from orbit.queues as q
        join orbit.namespaces as n using (namespace_id)
        join orbit.applications as a using (namespace_id)
        cross join lateral (
            (select t.task_id, t.state, t.attempt_count, t.max_attempts, t.created_at, t.updated_at, t.revision,
                t.current_attempt_id, t.spare_attempts
             from orbit.tasks as t
             where not v_newest and t.application_id = a.application_id and t.queue_id = q.queue_id
               and t.state = p_state
               and (t.created_at, t.task_id) > (coalesce(p_after_created_at, '-infinity'), p_after_id)
             order by t.created_at, t.task_id limit p_limit)
            union all
            (select t.task_id, t.state, t.attempt_count, t.max_attempts, t.created_at, t.updated_at, t.revision,
                t.current_attempt_id, t.spare_attempts
             from orbit.tasks as t
             where v_newest and t.application_id = a.application_id and t.queue_id = q.queue_id and t.state = p_state
               and (t.created_at, t.task_id) < (coalesce(p_after_created_at, 'infinity'), p_after_id)
             order by t.created_at desc, t.task_id desc limit p_limit)) as f
        where (p_queue_id is null or q.queue_id = p_queue_id) and (p_application is null or a.name = p_application)
        order by case when v_newest then f.created_at end desc, case when v_newest then f.task_id end desc,
            f.created_at, f.task_id limit p_limit) as b;
end $$;
