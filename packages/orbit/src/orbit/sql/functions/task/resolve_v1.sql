-- Purpose: sets the authoritative result of a task that needs review (TX-05, TSK-14), as a new event with its own
--   sequence and snapshot; earlier events remain (SRC-04). A given result, including JSON null, replaces the earlier
--   one; for an absent one see task_resolve (TSK-18). A replay is answered before state and revision are checked.
-- Locks: idempotency identity, queue, task, stream row last
-- Errors: OB001..OB004, OB008, OB026, 22P02 result, OB015, OB012 state, OB014 revision
create or replace function orbit.task_resolve_v1(
    p_token_sha256 bytea, p_task_id text, p_expected_revision bigint, p_outcome text, p_result_json text,
    p_result_given boolean, p_reason text, p_idempotency_key text, p_request_sha256 text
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
    v_credential orbit.credentials := orbit.access_check(p_token_sha256, 'tasks:resolve');
    v_task orbit.tasks := orbit.task_read(v_credential, p_task_id);
    v_result text := coalesce(p_result_json, 'null');
    v_stored record;
    v_body text;
begin
    if p_expected_revision is null or p_outcome is null or p_outcome not in ('succeeded', 'failed', 'cancelled')
        or p_result_given is null or p_reason is null or p_reason !~ '\S' or char_length(p_reason) > 1000 then
        raise exception using errcode = 'OB026', message = case
            when p_expected_revision is null then 'expected_revision is required'
            when p_outcome is null or p_outcome not in ('succeeded', 'failed', 'cancelled')
                then 'outcome must be succeeded, failed or cancelled'
            when p_result_given is null then 'result_given is required'
            else 'reason must be 1 to 1000 characters and not blank' end;
    end if;
    perform orbit.task_check_json('result', v_result);
    perform orbit.task_relax_commit();
    v_stored := orbit.idempotency_begin(v_credential, 'task.resolve', p_task_id, p_idempotency_key, p_request_sha256);
    if v_stored.response_status is not null then
        return query select v_stored.response_status, v_stored.response_json, true, null::text;
        return;
    end if;
    v_body := orbit.task_resolve(v_credential.credential_id, v_task.queue_id, p_task_id, p_expected_revision, p_reason,
        p_outcome, case when p_result_given then v_result end);
    perform orbit.idempotency_end(v_stored.identity, 200, v_body);
    return query select 200, v_body, false, v_task.queue_id::text;
end $$;
