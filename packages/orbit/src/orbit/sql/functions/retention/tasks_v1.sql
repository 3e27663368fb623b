-- Purpose: deletes up to 500 tasks that ended before the tasks period, with their attempts, receipts and state events.
--   A task in needs_review has not ended. Journal rows hold their own snapshot and are unaffected (P6-08).
-- Locks: policy row, tasks, then their dependent rows
-- Errors: none
create or replace function orbit.retention_tasks_v1()
returns bigint
language plpgsql
set enable_seqscan = off
set jit = off
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_cutoff timestamptz := now() - make_interval(secs => (orbit.retention_begin()).tasks_seconds);
    v_ids text[] := array(
        select f.task_id from orbit.applications as a join orbit.queues as q using (namespace_id)
        cross join unnest(array['succeeded', 'failed', 'cancelled']) as s (state)
        cross join lateral (
            select t.task_id from orbit.tasks as t
            where t.application_id = a.application_id and t.queue_id = q.queue_id and t.state = s.state
              and t.created_at <= v_cutoff and t.updated_at <= v_cutoff
            order by t.created_at limit 500 for update skip locked) as f
        limit 500);
begin
    v_ids := array(  -- large tasks must not run into the statement timeout
        select b.task_id from (
            select t.task_id, sum(pg_column_size(t.input_json) + coalesce(pg_column_size(t.result_json), 0))
                over (order by t.task_id) as bytes
            from orbit.tasks as t where t.task_id = any (v_ids)) as b
        where b.bytes <= 64 << 20);
    delete from orbit.tasks as t where t.task_id = any (v_ids);
    with attempts as (delete from orbit.task_attempts as a where a.task_id = any (v_ids) returning a.attempt_id)
    delete from orbit.execution_receipts as r where r.attempt_id = any (array(select a.attempt_id from attempts as a));
    delete from orbit.events as e where e.task_id = any (v_ids);
    return cardinality(v_ids);
end $$;
