-- Purpose: orbit.subscription_create_v2 that refuses every name in use.
-- Locks: those of orbit.subscription_create_v2
-- Errors: those of orbit.subscription_create_v2
create or replace function orbit.subscription_create_v1(
    p_token_sha256 bytea, p_name text, p_queue text, p_types text[], p_from_sequence bigint, p_max_pending integer,
    p_max_attempts integer, p_idempotency_key text, p_request_sha256 text
)
returns table (response_status integer, response_json text, replayed boolean, wake_subscription_id text)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return query select * from orbit.subscription_create_v2(p_token_sha256, p_name, p_queue, p_types,
        p_from_sequence, p_max_pending, p_max_attempts, p_idempotency_key, p_request_sha256, false);
end $$;
