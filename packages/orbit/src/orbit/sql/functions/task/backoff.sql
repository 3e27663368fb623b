-- Purpose: the pause before a task's next attempt: its queue's backoff, doubled for each further attempt, up to the
--   queue's maximum (TSK-21).
-- Locks: none
-- Errors: none
create or replace function orbit.task_backoff(p_queue_id text, p_attempt_count integer)
returns interval
language plpgsql
stable
as $$
begin
    return (
        select make_interval(
            secs => least(q.backoff_seconds * 2 ^ least(p_attempt_count - 1, 17), q.backoff_seconds_max))
        from orbit.queues as q where q.queue_id = p_queue_id);
end $$;
