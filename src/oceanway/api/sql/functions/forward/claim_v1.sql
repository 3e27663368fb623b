-- Purpose: forward_claim for release 0.2.0, which cannot forward the run of a window.
-- Locks: as forward_claim.
-- Errors: none.
create or replace function api.forward_claim_v1(p_limit integer, p_lease interval)
returns table (
    id text, revision integer, manifest bytea, reserved numeric, currency text, price_book text, version text,
    units text[], reports jsonb, outcome text, closed_at timestamptz
)
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    select a.run_id, a.revision, r.run_admission_manifest, r.reserved_amount, r.currency, a.price_book,
        a.price_book_version, a.units, a.reports, a.outcome, a.closed_at
    from api.forward_claim(p_limit, p_lease, false) as a join billing.reservation as r using (run_id)
$$;
