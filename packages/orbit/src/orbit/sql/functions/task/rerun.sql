-- Purpose: queues a task in `needs_review` or `failed` again, for a credential or an operator (null) (TSK-22). A null
--   revision skips that check. Journal, attempts and receipts are unchanged. The last attempt has ended and is no
--   longer the current one, so its worker can neither renew nor confirm.
-- Locks: queue, task, quota row where a limit is set
-- Errors: OB008, OB012 state, OB013 quota, OB014 revision, OB026 reason
create or replace function orbit.task_rerun(
    p_credential_id text, p_queue_id text, p_task_id text, p_expected_revision bigint, p_reason text
)
returns orbit.tasks
language plpgsql
as $$
declare
    v_old orbit.tasks;
    v_task orbit.tasks;
    v_event_id constant text := orbit.id_new('evt');
    v_now timestamptz;
begin
    perform orbit.audit_check_reason(p_reason);
    v_old := orbit.task_lock(p_queue_id, p_task_id, null);
    if v_old.state = 'cancelled' then
        raise exception using errcode = 'OB012', message = format('task %s is cancelled, which is final; submit it '
            'again under a new idempotency key, because the old key only replays the first answer', p_task_id);
    end if;
    perform orbit.task_check_state(v_old, array['needs_review', 'failed'], p_expected_revision);
    perform orbit.task_check_quota(v_old.application_id);
    v_now := clock_timestamp();
    -- Released clients reject a max_attempts above 100. A claim does not compare it, so the task runs even then.
    update orbit.tasks as t
    set state = 'queued', revision = t.revision + 1, result_json = null,
        effect_uncertain = v_old.state = 'needs_review',  -- until an attempt ends, so that a cancel cannot hide it
        max_attempts = least(greatest(t.max_attempts, t.attempt_count - t.spare_attempts + 1), 100),
        current_attempt_id = null, is_suspect = false, reason = p_reason, available_at = v_now, updated_at = v_now
    where t.task_id = p_task_id
    returning t.* into v_task;
    perform orbit.task_await_turn(array[p_task_id]);
    insert into orbit.events (event_id, namespace_id, queue_id, task_id, attempt_id, type, task_revision, created_at)
    values (v_event_id, v_task.namespace_id, v_task.queue_id, p_task_id, v_old.current_attempt_id, 'task.requeued',
        v_task.revision, v_now);
    perform orbit.audit_write(v_task.namespace_id, p_credential_id, 'task.rerun', 'task', p_task_id, (
        select row_to_json(d) from (
            select v_task.task_id, v_old.current_attempt_id as attempt_id, v_event_id as event_id,
                v_task.revision as task_revision, v_old.state as previous_state, v_old.effect_uncertain,
                v_task.attempt_count, p_reason as reason) as d));
    return v_task;
end $$;
