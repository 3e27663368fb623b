-- Purpose: resolves the open conflict about a chain, so that reads return its snapshot again. Returns whether there was
--   one.
-- Locks: the conflict row.
-- Errors: none.
create or replace function gateway.evidence_repair_v1(p_attempt text, p_deployment text, p_kind text, p_dimension text)
returns boolean
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform pg_logical_emit_message(true, 'oceanway', '');  -- a no-op retry also waits for synchronous standbys
    update gateway.evidence_conflict as c set repaired_at = clock_timestamp()
    where (c.execution_attempt_id, c.gateway_deployment_id, c.provider_evidence_kind, c.evidence_dimension_key)
        = (p_attempt, p_deployment, p_kind, p_dimension) and c.repaired_at is null;
    return found;
end $$;
