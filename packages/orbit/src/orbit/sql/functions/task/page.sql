-- Purpose: tasks after a position, oldest first. Reads at most one page per application, queue and state from
--   tasks_list_idx. No states means all.
-- Locks: none
-- Errors: none
create or replace function orbit.task_page(
    p_application_ids text[], p_queue_ids text[], p_states text[], p_limit integer, p_after_created_at timestamptz,
    p_after_id text
)
returns table (created_at timestamptz, task_id text, body text)
language plpgsql
stable
set enable_seqscan = off
set jit = off
as $$
begin
    return query
        with page as materialized (
            select f.created_at, f.task_id
            from unnest(p_application_ids) as a (id)
            cross join unnest(p_queue_ids) as q (id)
            cross join unnest(array['queued', 'running', 'succeeded', 'failed', 'cancelled', 'needs_review'])
                as s (state)
            cross join lateral (
                select t.created_at, t.task_id from orbit.tasks as t
                where t.application_id = a.id and t.queue_id = q.id and t.state = s.state
                  and (t.created_at, t.task_id) > (coalesce(p_after_created_at, '-infinity'), coalesce(p_after_id, ''))
                order by t.created_at, t.task_id limit p_limit) as f
            where coalesce(cardinality(p_states), 0) = 0 or s.state = any (p_states)
            order by f.created_at, f.task_id limit p_limit)
        select p.created_at, p.task_id::text,
            (select orbit.task_summary(t) from orbit.tasks as t where t.task_id = p.task_id)
        from page as p order by p.created_at, p.task_id;
end $$;
