-- Purpose: orbit.task_submit_batch_v2 without start times.
-- Locks: those of orbit.task_submit_batch_v2
-- Errors: those of orbit.task_submit_batch_v2
create or replace function orbit.task_submit_batch_v1(
    p_token_sha256 bytea, p_queues text[], p_inputs_json text[], p_effect_policies text[], p_max_attempts integer[],
    p_idempotency_keys text[], p_requests_sha256 text[]
)
returns table (response_json text, replayed boolean, error_state text, error_message text)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return query select * from orbit.task_submit_batch_v2(p_token_sha256, p_queues, p_inputs_json,
        p_effect_policies, p_max_attempts, p_idempotency_keys, p_requests_sha256, null);
end $$;
