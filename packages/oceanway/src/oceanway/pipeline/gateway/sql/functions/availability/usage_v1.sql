-- Purpose: the state of usage dimensions of a bound attempt; a dimension without a report is pending at version 0.
-- Locks: none.
-- Errors: none.
create or replace function gateway.availability_usage_v1(p_attempt text, p_deployment text, p_dimensions text[])
returns table (binding bytea, dimension text, state text, version bigint)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select b.document, d.key, coalesce(s.state, 'pending'), coalesce(s.state_version, 0)
    from gateway.route_binding as b
    cross join unnest(p_dimensions) as d (key)
    left join gateway.availability_pointer as p
        on (p.execution_attempt_id, p.gateway_deployment_id, p.provider_evidence_kind, p.evidence_dimension_key)
            = (p_attempt, p_deployment, 'provider_usage', d.key)
    left join gateway.availability_snapshot as s using (gateway_evidence_availability_snapshot_ref)
    where (b.execution_attempt_id, b.gateway_deployment_id) = (p_attempt, p_deployment)
$$;
