-- Purpose: a task as lists show it: with the reason, without input and result, which can be 1 MiB each.
-- Locks: none
-- Errors: none
create or replace function orbit.task_summary(p_task orbit.tasks)
returns text
language plpgsql
stable
as $$
declare
    v_cause text;
begin
    if p_task.state = 'needs_review' then
        v_cause := case (select a.state from orbit.task_attempts as a where a.attempt_id = p_task.current_attempt_id)
            when 'EXPIRED' then 'lease_expired' when 'FAILED' then 'attempt_failed' else 'cancelled' end;
    elsif p_task.state = 'failed' and p_task.effect_uncertain then  -- a lost lease leaves no result that explains it
        select 'lease_expired' into v_cause from orbit.task_attempts as a
        where a.attempt_id = p_task.current_attempt_id and a.state = 'EXPIRED';
    end if;
    p_task.result_json := null;
    return left(orbit.task_body(p_task), -length('"result":null}'))
        || '"review_cause":' || coalesce(to_json(v_cause), 'null')
        || ',"reason":' || coalesce(to_json(p_task.reason), 'null') || '}';
end $$;
