-- Purpose: the running attempts of a worker, in all queues. They are found through the permits, so no finished attempt
--   is read. `limit 1` forces a key lookup (GEN-11).
-- Locks: none
-- Errors: none
create or replace function orbit.attempt_held(p_namespace_id text, p_worker_id text)
returns setof orbit.task_attempts
language plpgsql
stable
as $$
begin
    return query
    select a.* from orbit.permits as p,
        lateral (select * from orbit.task_attempts as a where a.attempt_id = p.attempt_id limit 1) as a
    where a.namespace_id = p_namespace_id and a.worker_id = p_worker_id
    order by p.attempt_id;
end $$;
