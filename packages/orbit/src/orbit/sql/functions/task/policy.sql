-- Purpose: the effect policy of a new task: the requested one, or else its queue's (TSK-04). A customer cannot call the
--   work of an `unsafe` queue safe to repeat (AUT-20).
-- Locks: none
-- Errors: OB026
create or replace function orbit.task_policy(p_credential orbit.credentials, p_queue orbit.queues, p_requested text)
returns text
language plpgsql
immutable
as $$
begin
    if p_credential.own_results and p_requested = 'safe' and p_queue.effect_policy = 'unsafe' then
        raise exception using errcode = 'OB026', message = format(
            'effect_policy must be omitted or unsafe, because the policy of queue %s is unsafe', p_queue.name);
    end if;
    return coalesce(p_requested, p_queue.effect_policy);
end $$;
