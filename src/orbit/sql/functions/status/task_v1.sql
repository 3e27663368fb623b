-- Purpose: a task and its attempts (at most 100) as JSON, without input and result; no row for an unknown task.
-- Locks: none
-- Errors: none
create or replace function orbit.status_task_v1(p_id text)
returns setof text
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
begin
    return query select row_to_json(b)::text from (
        select t.task_id, t.state, t.attempt_count, t.max_attempts, t.created_at, t.updated_at, n.name as namespace,
            a.name as application, q.name as queue, q.queue_id, t.revision, t.effect_policy, t.reason,
            (select coalesce(json_agg(x order by x.number), '[]') from (
                select p.number, p.state, p.worker_id, p.started_at, p.finished_at
                from orbit.task_attempts as p where p.task_id = t.task_id) as x) as attempts
        from orbit.tasks as t
        join orbit.namespaces as n using (namespace_id)
        join orbit.applications as a using (application_id)
        join orbit.queues as q using (queue_id)
        where t.task_id = p_id) as b;
end $$;
