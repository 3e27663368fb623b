-- Purpose: orbit.task_submit_v2 without a start time.
-- Locks: those of orbit.task_submit_v2
-- Errors: those of orbit.task_submit_v2
create or replace function orbit.task_submit_v1(
    p_token_sha256 bytea, p_queue text, p_input_json text, p_effect_policy text, p_max_attempts integer,
    p_idempotency_key text, p_request_sha256 text
)
returns table (response_status integer, response_json text, replayed boolean, wake_queue_id text)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return query select * from orbit.task_submit_v2(p_token_sha256, p_queue, p_input_json, p_effect_policy,
        p_max_attempts, p_idempotency_key, p_request_sha256, null);
end $$;
