-- Purpose: returns the IDs of a queue's oldest ready tasks, oldest first. No task of the queue changes while the
--   caller locks the queue row, so the tasks can be chosen first and then locked in key order (LCK-09). The
--   lower bound on available_at is a hint for skipping dead index entries (TSK-09, LSE-35).
-- Locks: none
-- Errors: none
create or replace function orbit.task_choose(
    p_queue_id text, p_limit integer, p_available_from timestamptz, p_available_until timestamptz,
    p_only_application_id text
)
returns text[]
language plpgsql
as $$
begin
    return array(
        select t.task_id from orbit.tasks as t
        where t.queue_id = p_queue_id and t.state = 'queued'
            and t.available_at between coalesce(p_available_from, '-infinity') and p_available_until
            and (p_only_application_id is null or t.application_id = p_only_application_id)
        order by t.available_at, t.task_id
        limit p_limit);
end $$;
