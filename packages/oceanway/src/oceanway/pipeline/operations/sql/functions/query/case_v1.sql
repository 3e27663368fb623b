-- Purpose: returns one finalization case by reference, with its identity, request envelope and resolution event, for
--   the approval chain.
-- Locks: none.
-- Errors: none.
create or replace function operations.query_case_v1(p_version text, p_case_ref text)
returns table (state text, identity_document bytea, request_envelope bytea, resolution_event_id uuid)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select k.state, r.document, a.envelope, k.resolution_event_id
    from operations.finalization_case as k
    join operations.case_identity_reservation as r
        on r.billing_finalization_fence_id = k.fence_id and r.reconciliation_generation = k.generation
    join operations.accepted_events as a on a.event_id = k.request_event_id
    where k.projection_version = p_version and k.case_ref = p_case_ref
$$;
