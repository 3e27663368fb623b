-- Purpose: stores a job's checkpoint in the transaction of a step, if exactly `p_steps` steps have committed before it
-- and the job has not ended. Otherwise it returns `stale`, and the caller must roll back. `stored` lets it commit and
-- go on. `cancelled` and `released` ask it to commit, then stop: the latter if an operator has retired the job, or for
-- a later attempt, which could otherwise lose every step to this one, and repeat each step's mail. `p_attempt_id` is
-- from task_resume_v1 (TSK-10).
-- Locks: the task_place row.
-- Errors: 23514 the checkpoint is too large; 40001 above READ COMMITTED, after a concurrent step.
create or replace function seapost.task_step_v1(
    p_event_id uuid, p_destination text, p_attempt_id bigint, p_steps bigint, p_place text
)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_attempt_id bigint;
    v_last_id bigint;
begin
    if p_steps = 0 then
        insert into seapost.task_place (event_id, steps, place) values (p_event_id, 0, p_place) on conflict do nothing;
    end if;
    update seapost.task_place as p set steps = p.steps + 1, place = p_place
    where p.event_id = p_event_id and p.steps = p_steps
    returning (select l.attempt_id from seapost.delivery_lease as l
               where l.event_id = p_event_id and l.destination = p_destination),
        (select max(m.attempt_id) from seapost.last_attempt as m where m.event_id = p_event_id)
    into v_attempt_id, v_last_id;
    if not found then
        return 'stale';
    elsif v_attempt_id is null then  -- only then is the call's whole state worth its cost
        if (seapost.task_state(p_event_id, p_destination) in ('waiting', 'running')) is not true then
            return 'stale';
        end if;
    end if;
    if v_last_id is not null then
        if exists (select from seapost.task_cancellation as c where c.event_id = p_event_id) then
            return 'cancelled';
        end if;
    end if;
    return case when v_attempt_id <> coalesce(p_attempt_id, 0) or v_attempt_id = v_last_id then 'released'
        else 'stored' end;
end $$;
