-- Purpose: the open subscriptions that read a whole queue in which another application has tasks (AUT-15), of one
--   namespace or of all (null). Probes tasks_list_idx once for each such queue and each application of its namespace.
-- Locks: none
-- Errors: none
create or replace function orbit.status_shared_v1(p_namespace text)
returns table (subscription_id text, namespace text, name text, queue text)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
    with whole as materialized (
        select s.subscription_id, s.namespace_id, n.name as namespace, s.name, s.queue_id, c.application_id
        from orbit.event_subscriptions as s join orbit.namespaces as n using (namespace_id)
        join orbit.credentials as c on c.credential_id = s.owner_credential_id
        where s.closed_at is null and not c.own_results and (p_namespace is null or n.name = p_namespace)),
    used as materialized (
        select q.queue_id, q.name, array_agg(a.application_id) as application_ids
        from orbit.queues as q join orbit.applications as a using (namespace_id), lateral (
            select from orbit.tasks as t
            where t.application_id = a.application_id and t.queue_id = q.queue_id limit 1) as t
        where q.queue_id in (select w.queue_id from whole as w) group by q.queue_id)
    select w.subscription_id, w.namespace, w.name, u.name from whole as w join used as u using (queue_id)
    where w.application_id <> any (u.application_ids) order by 2, 3
$$;
