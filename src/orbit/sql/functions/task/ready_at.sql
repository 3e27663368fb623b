-- Purpose: when a task that returns to its queue is ready: after the backoff, or in its old place if it was only
--   interrupted (TSK-21). That holds for its first lost lease, and for a stop in its first two attempts, which a worker
--   reports with the result {"error": "WorkerStopped"}. The caller has ended the attempt.
-- Locks: none
-- Errors: none
create or replace function orbit.task_ready_at(p_task orbit.tasks, p_result_json text, p_moment timestamptz)
returns timestamptz
language plpgsql
stable
as $$
begin
    if p_task.attempt_count <= 2 and p_result_json ~ '^\s*\{\s*"error"\s*:\s*"WorkerStopped"\s*\}\s*$'
        or p_task.attempt_count = (
            select min(a.number) from orbit.task_attempts as a where a.task_id = p_task.task_id and a.state = 'EXPIRED')
    then
        return p_task.available_at;
    end if;
    return p_moment + orbit.task_backoff(p_task.queue_id, p_task.attempt_count);
end $$;
