-- Purpose: releases unfinished work items for a retry with backoff. Writes nothing else (AMB-45).
-- Locks: the catch-up fences, in order.
-- Errors: none; lost leases are skipped.
-- Returns: how many were released.
create or replace function billing.catch_up_retry_v1(
    p_work_refs text[], p_fencing_tokens bigint[], p_base interval, p_max interval
)
returns integer
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return billing.catch_up_retry_v2(p_work_refs, p_fencing_tokens, p_base, p_max, '{}');
end $$;
