-- Purpose: a task with its attempts, reruns and resolutions as JSON, without input and result; no row for an unknown
--   task.
-- Locks: none
-- Errors: none
create or replace function orbit.status_task_v2(p_id text)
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
            t.effect_uncertain, t.available_at, t.spare_attempts, t.is_suspect,
            (select p.state from orbit.task_attempts as p where p.attempt_id = t.current_attempt_id) as attempt_state,
            orbit.task_was_resolved(t.task_id) as is_resolved,
            (select coalesce(json_agg(x order by x.created_at), '[]') from (
                select l.created_at, d.detail ->> 'reason' as reason,
                    replace(d.detail ->> 'event_type', 'task.', '') as resolved_as,
                    coalesce(c.name, l.credential_id) as credential, d.detail ->> 'database_user' as database_user,
                    (select count(*) from orbit.task_attempts as p
                     where p.task_id = t.task_id and p.started_at < l.created_at) as after_attempt
                from orbit.audit_log as l
                cross join lateral (select l.detail_json::json) as d (detail)
                left join orbit.credentials as c on c.credential_id = l.credential_id
                where l.namespace_id = t.namespace_id and l.resource_type = 'task' and l.resource_id = t.task_id
                  and l.action in ('task.rerun', 'task.resolved')) as x) as decisions,
            (select coalesce(json_agg(x order by x.number), '[]') from (
                select p.number, p.state, p.worker_id, p.started_at, p.finished_at
                from orbit.task_attempts as p where p.task_id = t.task_id) as x) as attempts
        from orbit.tasks as t
        join orbit.namespaces as n using (namespace_id)
        join orbit.applications as a using (application_id)
        join orbit.queues as q using (queue_id)
        where t.task_id = p_id) as b;
end $$;
