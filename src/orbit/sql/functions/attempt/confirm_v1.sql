-- Purpose: orbit.attempt_confirm_v2 without late results.
-- Locks: those of orbit.attempt_confirm_v2
-- Errors: those of orbit.attempt_confirm_v2
create or replace function orbit.attempt_confirm_v1(
    p_token_sha256 bytea, p_attempt_id text, p_secret_sha256 bytea, p_outcome text, p_effect text, p_retryable boolean,
    p_result_json text
)
returns table (response_json text, replayed boolean, wake_queue_id text)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return query select * from orbit.attempt_confirm_v2(p_token_sha256, p_attempt_id, p_secret_sha256,
        p_outcome, p_effect, p_retryable, p_result_json, false);
end $$;
