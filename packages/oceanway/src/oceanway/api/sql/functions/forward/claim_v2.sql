-- Purpose: leases runs that the other services must learn about, and closes the expired ones among them. An expired
--   run with reported usage counts as succeeded. `charges` has the price book, version and unit by charge key.
-- Locks: the runs, skipping locked ones.
-- Errors: none.
create or replace function api.forward_claim_v2(p_limit integer, p_lease interval)
returns table (
    id text, revision integer, manifest bytea, reserved numeric, currency text, charges jsonb, reports jsonb,
    outcome text, closed_at timestamptz
)
language sql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off  -- with statistics from before a backlog, the planner would read whole tables
set enable_bitmapscan = off
set enable_hashjoin = off
set enable_mergejoin = off
set jit = off
as $$
    with due as materialized (
        select a.run_id, a.outcome is null and a.expires_at <= now() as expires from api.run as a
        where a.forward_at <= now() and a.leased_until <= now()
        order by a.forward_at limit p_limit for no key update skip locked
    ), leased as (
        update api.run as a
        set leased_until = now() + p_lease, revision = a.revision + d.expires::integer,
            closed_at = case when d.expires then now() else a.closed_at end,
            outcome = case when not d.expires then a.outcome when a.reports = '[]' then 'expired' else 'succeeded' end
        from due as d where a.run_id = d.run_id
        returning a.*
    )
    select a.run_id, a.revision, r.run_admission_manifest, r.reserved_amount, r.currency,
        coalesce(a.charges, (
            select jsonb_object_agg(u.unit, jsonb_build_array(a.price_book, a.price_book_version, u.unit))
            from unnest(a.units) as u (unit))),
        a.reports, a.outcome, a.closed_at
    from leased as a join billing.reservation as r using (run_id)
$$;
