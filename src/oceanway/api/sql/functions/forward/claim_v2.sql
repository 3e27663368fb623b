-- Purpose: forward_claim with each run's reservation. `charges` has the price book, version and unit by charge key.
-- Locks: as forward_claim.
-- Errors: none.
create or replace function api.forward_claim_v2(p_limit integer, p_lease interval)
returns table (
    id text, revision integer, manifest bytea, reserved numeric, currency text, charges jsonb, reports jsonb,
    outcome text, closed_at timestamptz
)
language sql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off  -- the planner expects 1,000 runs, and would read every reservation
set enable_hashjoin = off
set enable_mergejoin = off
set jit = off
as $$
    select a.run_id, a.revision, r.run_admission_manifest, r.reserved_amount, r.currency,
        coalesce(a.charges, (
            select jsonb_object_agg(u.unit, jsonb_build_array(a.price_book, a.price_book_version, u.unit))
            from unnest(a.units) as u (unit))),
        a.reports, a.outcome, a.closed_at
    from api.forward_claim(p_limit, p_lease, true) as a join billing.reservation as r using (run_id)
$$;
