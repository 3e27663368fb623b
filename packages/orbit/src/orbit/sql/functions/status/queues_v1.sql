-- Purpose: a page of queues by namespace and name, or the queue p_id, as JSON. Task counts stop at p_count_max.
-- Locks: none
-- Errors: none
create or replace function orbit.status_queues_v1(
    p_id text, p_after_namespace text, p_after_name text, p_limit integer, p_count_max integer
)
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
        select q.queue_id, q.namespace, q.name, q.enabled, q.namespace_enabled, q.max_running, q.lease_seconds,
            q.backoff_seconds, q.backoff_seconds_max, q.last_turn is not null as take_turns,
            c.counts[1] as queued, c.counts[2] as running, c.counts[3] as needs_review, c.counts[4] as failed,
            (select extract(epoch from now() - min(t.available_at)) from orbit.tasks as t
             where t.queue_id = q.queue_id and t.state = 'queued' and t.available_at <= now()) as waiting_seconds
        from (select x.*, n.name as namespace, n.enabled as namespace_enabled
              from orbit.queues as x join orbit.namespaces as n using (namespace_id)
              where (p_id is null or x.queue_id = p_id) and (n.name, x.name) > (p_after_namespace, p_after_name)
              order by n.name, x.name limit p_limit) as q
        cross join lateral (
            select array_agg((
                select count(*) from (
                    select from orbit.applications as a cross join lateral (
                        select from orbit.tasks as t
                        where t.application_id = a.application_id and t.queue_id = q.queue_id and t.state = s.state
                        order by t.created_at limit p_count_max) as f
                    where a.namespace_id = q.namespace_id limit p_count_max) as capped) order by s.place) as counts
            from unnest(array['queued', 'running', 'needs_review', 'failed'])
                with ordinality as s (state, place)) as c
        order by q.namespace, q.name) as b;
end $$;
