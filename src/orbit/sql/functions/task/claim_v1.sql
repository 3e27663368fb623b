-- Purpose: orbit.task_claim_v2 without its report of the queue's limit.
-- Locks: those of orbit.task_claim_v2
-- Errors: those of orbit.task_claim_v2
create or replace function orbit.task_claim_v1(
    p_token_sha256 bytea, p_queue text, p_worker_id text, p_max integer, p_secret_sha256 bytea[],
    p_available_from timestamptz
)
returns table (
    i integer, task_id text, attempt_id text, number integer, lease_expires_at timestamptz, available_at timestamptz,
    input_json text
)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return query select c.i, c.task_id, c.attempt_id, c.number, c.lease_expires_at, c.available_at, c.input_json
        from orbit.task_claim_v2(p_token_sha256, p_queue, p_worker_id, p_max, p_secret_sha256, p_available_from) as c
        where c.i is not null;
end $$;
