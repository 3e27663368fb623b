-- Purpose: whether the worker of a lost attempt also held a task that had lost as many leases, and may so be what kills
--   workers (TSK-25). Attempts are recovered one by one, so the answer is left with those that this task excuses.
-- Locks: the worker's other attempts, without waiting: a locked one is being renewed or ended
-- Errors: none
create or replace function orbit.attempt_share_blame(p_lost orbit.task_attempts)
returns boolean
language plpgsql
as $$
declare
    v_losses bigint;
    v_is_shared boolean;
    v_excused text[];
begin
    if p_lost.shares_blame then  -- the task that excused this one has excused the others too
        return true;
    end if;
    select count(*) into v_losses
    from orbit.task_attempts as a where a.task_id = p_lost.task_id and a.state = 'EXPIRED';
    select bool_or(o.losses >= v_losses), array_agg(h.attempt_id) filter (where o.losses <= v_losses)
    into v_is_shared, v_excused
    from orbit.attempt_held(p_lost.namespace_id, p_lost.worker_id) as h, lateral (
        select count(*) as losses
        from orbit.task_attempts as a where a.task_id = h.task_id and a.state = 'EXPIRED') as o
    where h.attempt_id <> p_lost.attempt_id;
    update orbit.task_attempts as a set shares_blame = true
    where a.attempt_id = any(array(
        select e.attempt_id from orbit.task_attempts as e
        where e.attempt_id = any(v_excused) and not e.shares_blame for update skip locked));
    return v_is_shared is true;
end $$;
