-- Purpose: cancels a task (TX-04, TSK-13). A queued task, or a running one with the `safe` effect policy, is cancelled;
--   any other running task needs review, with an uncertain effect, as does a rerun of such a task that has not started.
--   The attempt is abandoned and its permit removed. A replay is answered before state and revision are checked
--   (IDM-09). A null revision is not checked.
-- Locks: idempotency identity, queue, task, attempt, permit, stream row last (A-26, A-27)
-- Errors: OB001..OB004, OB008, OB026, OB015, OB012 state, OB014 revision
create or replace function orbit.task_cancel_v1(
    p_token_sha256 bytea, p_task_id text, p_expected_revision bigint, p_reason text, p_idempotency_key text,
    p_request_sha256 text
)
returns table (response_status integer, response_json text, replayed boolean, wake_queue_id text)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_hashjoin = off
set enable_mergejoin = off
set plan_cache_mode = force_generic_plan
as $$
declare
    v_credential orbit.credentials := orbit.access_check(p_token_sha256, 'tasks:cancel');
    v_task orbit.tasks := orbit.task_read(v_credential, p_task_id);
    v_stored record;
    v_body text;
begin
    if char_length(p_reason) > 1000 then
        raise exception using errcode = 'OB026', message = 'reason must be at most 1000 characters';
    end if;
    perform orbit.task_relax_commit();
    v_stored := orbit.idempotency_begin(v_credential, 'task.cancel', p_task_id, p_idempotency_key, p_request_sha256);
    if v_stored.response_status is not null then
        return query select v_stored.response_status, v_stored.response_json, true, null::text;
        return;
    end if;
    v_body := orbit.task_cancel(v_credential.credential_id, v_task.queue_id, p_task_id, p_expected_revision, p_reason);
    perform orbit.idempotency_end(v_stored.identity, 200, v_body);
    return query select 200, v_body, false, v_task.queue_id::text;
end $$;
