-- Purpose: whether a worker of this queue holds a suspect, in any queue, and so gets no other (TSK-25).
-- Locks: none
-- Errors: none
create or replace function orbit.task_suspect_runs(p_queue_id text, p_worker_id text)
returns boolean
language plpgsql
stable
as $$
begin
    return exists (
        select from orbit.queues as q, orbit.attempt_held(q.namespace_id, p_worker_id) as h
        where q.queue_id = p_queue_id and (select t.is_suspect from orbit.tasks as t where t.task_id = h.task_id));
end $$;
