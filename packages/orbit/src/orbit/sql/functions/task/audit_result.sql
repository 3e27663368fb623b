-- Purpose: writes the audit row for a result or a cancellation (AUD-07), without the result (AUD-03).
-- Locks: none
-- Errors: none
create or replace function orbit.task_audit_result(
    p_credential_id text, p_action text, p_task orbit.tasks, p_attempt_id text, p_event_id text, p_event_type text,
    p_sequence bigint
)
returns void
language plpgsql
as $$
declare
    v_detail json := (
        select row_to_json(d)
        from (select p_task.task_id, p_attempt_id, p_event_id, p_event_type, p_task.revision, p_sequence)
            as d (task_id, attempt_id, event_id, event_type, task_revision, sequence));
begin
    if p_task.reason is not null then
        v_detail := left(v_detail::text, -1) || ',"reason":' || to_json(p_task.reason) || '}';
    end if;
    if p_action = 'task.resolved' and p_credential_id is null then  -- an operator has no credential
        v_detail := left(v_detail::text, -1) || ',"database_user":' || to_json(session_user::text) || '}';
    end if;
    perform orbit.audit_write(p_task.namespace_id, p_credential_id, p_action, 'task', p_task.task_id, v_detail);
end $$;
