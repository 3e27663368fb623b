-- Purpose: task_cancel_v1 for an operator, with an audit record. It accepts any running job, because only the task's
-- code knows whether that can be stopped; in each case no attempt follows. Returns whether the job is cancelled, or has
-- been asked to end. A repeat changes and records nothing (TSK-41).
-- Locks: those of task_cancel_v1 and delivery_recover_v2.
-- Errors: SP013 invalid argument, SP070 this database requires approval to give a delivery up.
create or replace function seapost.task_cancel_as_v1(p_event_id uuid, p_destination text, p_actor text)
returns boolean
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set plan_cache_mode = force_generic_plan
set jit = off
as $$
declare
    v_state constant text := seapost.task_state(p_event_id, p_destination);
begin
    perform seapost.audit_check_actor(p_actor);
    if (select p.requires_approval from seapost.redelivery_policy as p) then
        raise exception using errcode = 'SP070',
            message = 'a second person must approve giving up a job in this database, so retire it instead';
    elsif v_state = 'cancelled'
          or v_state = 'running' and exists (select from seapost.task_cancelled_v1(array[p_event_id])) then
        return true;
    elsif not seapost.task_cancel_v1(p_event_id, p_destination,
            (select e.aggregate_kind from seapost.event as e where e.event_id = p_event_id), true) then
        return false;
    end if;
    perform seapost.audit_append(p_actor, 'task.cancel', format('%s, event %s', p_destination, p_event_id), null);
    perform seapost.delivery_recover_v2(10000, '0', null)  -- an interrupted job has no worker that could end it
    from seapost.delivery_lease as l
    where l.event_id = p_event_id and l.destination = p_destination and l.expires_at <= seapost.clock_now();
    return true;
end $$;
