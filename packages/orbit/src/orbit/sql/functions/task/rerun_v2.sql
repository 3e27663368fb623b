-- Purpose: reruns a task of the credential's application (TSK-22). A replay is answered before state and revision are
--   checked (IDM-09). An item of a batch is refused if its task was cancelled or resolved.
-- Locks: idempotency identity, then those of orbit.task_rerun
-- Errors: OB001..OB004, OB008, OB026, OB015, OB012 state, OB013 quota, OB014 revision
create or replace function orbit.task_rerun_v2(
    p_token_sha256 bytea, p_task_id text, p_expected_revision bigint, p_reason text, p_idempotency_key text,
    p_request_sha256 text, p_in_batch boolean
)
returns table (response_status integer, response_json text, replayed boolean, wake_queue_id text)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as $$
declare
    v_credential orbit.credentials := orbit.access_check(p_token_sha256, 'tasks:resolve');
    v_task orbit.tasks := orbit.task_read(v_credential, p_task_id);
    v_stored record;
    v_body text;
begin
    if p_expected_revision is null then
        raise exception using errcode = 'OB026', message = 'expected_revision is required';
    end if;
    v_stored := orbit.idempotency_begin(v_credential, 'task.rerun', p_task_id, p_idempotency_key, p_request_sha256);
    if v_stored.response_status is not null then
        return query select v_stored.response_status, v_stored.response_json, true, null::text;
        return;
    end if;
    if p_in_batch then
        perform orbit.task_check_selectable(v_task.queue_id, p_task_id);
    end if;
    v_task := orbit.task_rerun(v_credential.credential_id, v_task.queue_id, p_task_id, p_expected_revision, p_reason);
    v_body := orbit.task_body(v_task);
    perform orbit.idempotency_end(v_stored.identity, 200, v_body);
    return query select 200, v_body, false, null::text;
end $$;
