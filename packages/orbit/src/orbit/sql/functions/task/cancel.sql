-- Purpose: cancels a task and stores the reason, for a credential or an operator (null). A null revision skips that
--   check. In review, an attempt that lost its lease may still run, so it is cancelled too; the task's state stays,
--   so there is no event. A repeat changes nothing.
-- Locks: queue, task, attempt, permit, stream row last
-- Errors: OB008, OB012 state, OB014 revision
create or replace function orbit.task_cancel(
    p_credential_id text, p_queue_id text, p_task_id text, p_expected_revision bigint, p_reason text
)
returns text
language plpgsql
as $$
declare
    v_task orbit.tasks;
    v_attempt text;
    v_attempt_state text;
    v_review boolean;
    v_new record;
begin
    v_task := orbit.task_lock(p_queue_id, p_task_id, null);
    select a.state into v_attempt_state from orbit.task_attempts as a where a.attempt_id = v_task.current_attempt_id;
    if v_task.state = 'needs_review' and v_attempt_state = 'FAILED' then
        raise exception using errcode = 'OB012', message = format(
            'task %s is needs_review after its attempt failed, so nothing runs; resolve or rerun it', p_task_id);
    end if;
    perform orbit.task_check_state(
        v_task, array['queued', 'running', 'needs_review', 'cancelled'], p_expected_revision);
    if v_task.state = 'cancelled' or v_task.state = 'needs_review' and v_attempt_state is distinct from 'EXPIRED' then
        return orbit.task_with_note(v_task, orbit.task_body(v_task));
    elsif v_task.state <> 'queued' then
        v_attempt := v_task.current_attempt_id;
        perform orbit.attempt_end(v_attempt, 'ABANDONED');
    else
        delete from orbit.task_turns as w where w.task_id = p_task_id;
    end if;
    v_review := v_task.state = 'running' and v_task.effect_policy = 'unsafe' or v_task.effect_uncertain;
    update orbit.tasks as t set reason = p_reason where t.task_id = p_task_id returning t.* into v_task;
    if v_task.state = 'needs_review' then
        perform orbit.task_audit_result(p_credential_id, 'task.cancelled', v_task, v_attempt, null, null, null);
        return orbit.task_with_note(v_task, orbit.task_body(v_task));
    end if;
    v_new := orbit.task_settle(
        p_task_id, case when v_review then 'needs_review' else 'cancelled' end, v_review, null, v_attempt);
    perform orbit.task_audit_result(p_credential_id, 'task.cancelled', v_new.task, v_attempt, v_new.event_id,
        v_new.event_type, v_new.sequence);
    return orbit.task_with_note(v_new.task, orbit.task_body(v_new.task));
end $$;
