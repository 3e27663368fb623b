-- Purpose: the samples of /metrics (P6-06, OPS-06). Counts of tasks stop at 100000 per application, queue and state.
--   Labels hold IDs unless p_names.
-- Locks: none
-- Errors: none
create or replace function orbit.metrics_v2(p_names boolean)
returns table (metric text, labels text[], value double precision)
language plpgsql
stable
set jit = off
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return query
        select m.metric, array[case when p_names then s.namespace::text else s.namespace_id::text end], m.value::float8
        from orbit.stream_status as s
        cross join lateral (values ('result_journal_rows', s.results), ('result_journal_head', s.last_sequence),
            ('subscriptions', (select count(*) from orbit.event_subscriptions as o
                               where o.namespace_id = s.namespace_id and o.closed_at is null))) as m (metric, value);
    return query
        select 'subscription_' || m.metric, case when p_names then array[s.namespace::text, s.name::text]
            else array[s.namespace_id::text, s.subscription_id::text] end, m.value::float8
        from orbit.subscription_status as s
        cross join lateral (values ('lag', s.lag), ('cursor', s.cursor_sequence), ('pending', s.pending_count),
            ('max_pending', s.max_pending), ('expired', s.expired), ('overdue_leases', s.overdue),
            ('history_expired', (s.cursor_sequence + 1 < s.retained_from_sequence)::integer),
            ('oldest_unmaterialised_seconds', greatest(extract(epoch from now() - s.unscanned_since), 0)))
                as m (metric, value)
        where not s.legacy and m.value is not null;
    return query
        select m.metric, c.labels, m.value::float8
        from (select case when p_names then array[n.name::text, q.name::text, s.state]
                  else array[n.namespace_id::text, q.queue_id::text, s.state] end as labels,
                  count(f.since) as tasks,
                  greatest(extract(epoch from now() - min(f.since)), 0) as age
              from orbit.namespaces as n join orbit.queues as q using (namespace_id)
              join orbit.applications as a using (namespace_id)
              cross join unnest(array['queued', 'running', 'needs_review']) as s (state)
              left join lateral (
                  -- A task that was deferred by a start time or a long backoff is not late until it is due.
                  select case when t.state = 'queued' and t.available_at > t.updated_at + interval '30 seconds'
                      then t.available_at else t.created_at end as since
                  from orbit.tasks as t
                  where t.application_id = a.application_id and t.queue_id = q.queue_id and t.state = s.state
                  order by t.created_at limit 100000) as f on true
              group by n.namespace_id, n.name, q.queue_id, q.name, s.state) as c
        cross join lateral (values ('tasks', c.tasks), ('task_oldest_seconds', c.age)) as m (metric, value);
    return query
        select 'table_bytes', array[c.relname::text], pg_total_relation_size(c.oid)::float8
        from pg_class as c where c.relnamespace = 'orbit'::regnamespace and c.relkind = 'r';
    return query select 'result_journal_bytes', '{}'::text[], pg_total_relation_size('orbit.result_events')::float8;
    return query
        select 'retention_seconds', array[replace(p.key, '_seconds', '')], coalesce(p.value, 'infinity')::float8
        from json_each_text(orbit.retention_policy_v1()::json) as p;
    return query
        select 'subscription_reason', case when p_names then array[s.namespace::text, s.name::text]
            else array[s.namespace_id::text, s.subscription_id::text] end || coalesce(s.reason, 'moving'), 1::float8
        from orbit.subscription_status as s where not s.legacy;
end $$;
