-- Purpose: gives works back without an end, each after its own growing pause; nothing else is written (AMB-45, AMB-51).
-- Locks: the fences, in order.
-- Errors: none; a work whose lease is lost is left alone.
-- Returns: how many were given back.
create or replace function billing.finalization_work_retry_v1(
    p_work_refs text[], p_fencing_tokens bigint[], p_base interval, p_max interval
)
returns integer
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return billing.finalization_work_retry_v2(p_work_refs, p_fencing_tokens, p_base, p_max, '{}');
end $$;
