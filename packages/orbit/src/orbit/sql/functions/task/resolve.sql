-- Purpose: resolves a task and stores the reason, for a credential or an operator (null). A null revision skips that
--   check. A null result keeps the earlier one, except for a success, because that one describes a failure.
-- Locks: queue, task, attempt, stream row last
-- Errors: OB008, OB012 state, OB014 revision
create or replace function orbit.task_resolve(
    p_credential_id text, p_queue_id text, p_task_id text, p_expected_revision bigint, p_reason text, p_outcome text,
    p_result_json text
)
returns text
language plpgsql
as $$
declare
    v_task orbit.tasks;
    v_new record;
begin
    v_task := orbit.task_lock(p_queue_id, p_task_id, null);
    perform orbit.task_check_state(v_task, array['needs_review'], p_expected_revision);
    update orbit.tasks as t set reason = p_reason where t.task_id = p_task_id;
    v_new := orbit.task_settle(p_task_id, p_outcome, false,
        coalesce(p_result_json, case when p_outcome <> 'succeeded' then v_task.result_json end),
        v_task.current_attempt_id);
    perform orbit.task_audit_result(p_credential_id, 'task.resolved', v_new.task, v_task.current_attempt_id,
        v_new.event_id, v_new.event_type, v_new.sequence);
    return orbit.task_body(v_new.task);
end $$;
