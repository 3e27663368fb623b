-- Purpose: orbit.attempt_confirm_batch_v2 without late results.
-- Locks: those of orbit.attempt_confirm_batch_v2
-- Errors: those of orbit.attempt_confirm_batch_v2
create or replace function orbit.attempt_confirm_batch_v1(
    p_token_sha256 bytea, p_attempt_ids text[], p_secrets_sha256 bytea[], p_outcomes text[], p_effects text[],
    p_retryables boolean[], p_results_json text[]
)
returns table (response_json text, replayed boolean, error_state text, wake_queue_id text)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return query select * from orbit.attempt_confirm_batch_v2(p_token_sha256, p_attempt_ids, p_secrets_sha256,
        p_outcomes, p_effects, p_retryables, p_results_json, null);
end $$;
