-- Purpose: returns the IDs of a queue's oldest ready tasks, oldest first. No task of the queue changes while the
--   caller locks the queue row, so the tasks can be chosen first and then locked in key order (LCK-09). The
--   lower bound on available_at is a hint for skipping dead index entries (TSK-09, LSE-35). A worker gets one suspect
--   at a time (TSK-25).
-- Locks: none
-- Errors: none
create or replace function orbit.task_choose(
    p_queue_id text, p_limit integer, p_available_from timestamptz, p_available_until timestamptz,
    p_only_application_id text, p_worker_id text
)
returns text[]
language plpgsql
as $$
declare
    v_ids text[] := array(
        select case when not t.is_suspect then t.task_id end from orbit.tasks as t
        where t.queue_id = p_queue_id and t.state = 'queued'
            and t.available_at between coalesce(p_available_from, '-infinity') and p_available_until
            and (p_only_application_id is null or t.application_id = p_only_application_id)
        order by t.available_at, t.task_id
        limit p_limit);
    v_may_take_suspect boolean;
begin
    if array_position(v_ids, null) is null then
        return v_ids;
    end if;
    v_may_take_suspect := not orbit.task_suspect_runs(p_queue_id, p_worker_id);
    return array(
        with ready as not materialized (
            select t.task_id, t.available_at, t.is_suspect from orbit.tasks as t
            where t.queue_id = p_queue_id and t.state = 'queued'
                and t.available_at between coalesce(p_available_from, '-infinity') and p_available_until
                and (p_only_application_id is null or t.application_id = p_only_application_id))
        select r.task_id from ready as r
        where not r.is_suspect or r.task_id = (
            select s.task_id from ready as s where s.is_suspect and v_may_take_suspect
            order by s.available_at, s.task_id limit 1)
        order by r.available_at, r.task_id
        limit p_limit);
end $$;
