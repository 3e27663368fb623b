-- Purpose: for each provider record that its chain has already accepted, returns the newest snapshot that refers to it
--   (REF-22). A record followed only by `pending` or `conflicting` snapshots is omitted, because reporting it again
--   confirms it.
-- Locks: none; the compare-and-set of the pointer detects a concurrent report.
-- Errors: none.
create or replace function gateway.evidence_repeated_v1(p_refs text[])
returns table (ref text, digest text, snapshot bytea)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform pg_logical_emit_message(true, 'oceanway', '');  -- a no-op retry also waits for synchronous standbys
    return query
    select e.gateway_evidence_ref, e.digest, s.document
    from gateway.evidence as e
    cross join lateral (
        select max(c.state_version) filter (where c.gateway_evidence_ref = e.gateway_evidence_ref) as stated,
            max(c.state_version) filter (where c.state not in ('pending', 'conflicting')) as decided,
            max(c.state_version) as newest
        from gateway.availability_snapshot as c
        where (c.execution_attempt_id, c.gateway_deployment_id, c.provider_evidence_kind, c.evidence_dimension_key)
            = (e.execution_attempt_id, e.gateway_deployment_id, e.provider_evidence_kind,
                e.evidence_dimension_key)) as v
    join gateway.availability_snapshot as s
        using (execution_attempt_id, gateway_deployment_id, provider_evidence_kind, evidence_dimension_key)
    where e.gateway_evidence_ref = any (p_refs) and s.state_version = v.stated
      and (v.stated < v.decided or v.stated = v.newest);
end $$;
