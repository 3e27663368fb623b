-- Purpose: when a task that returns to its queue is ready: after the backoff, or in its old place if it was only
--   interrupted (TSK-21). That holds for its first lost lease, and for a stop in its first two attempts. The caller
--   has ended the attempt.
-- Locks: none
-- Errors: none
create or replace function orbit.task_ready_at(p_task orbit.tasks, p_result_json text, p_moment timestamptz)
returns timestamptz
language plpgsql
stable
as $$
begin
    if p_task.attempt_count <= 2 and orbit.task_is_stop(p_result_json)
        or p_task.attempt_count = (
            select min(a.number) from orbit.task_attempts as a where a.task_id = p_task.task_id and a.state = 'EXPIRED')
    then
        return p_task.available_at;
    end if;
    return p_moment + orbit.task_backoff(p_task.queue_id, greatest(p_task.attempt_count - p_task.spare_attempts, 1));
end $$;
