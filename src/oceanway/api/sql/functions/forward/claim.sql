-- Purpose: leases runs that the other services must learn about, and closes the expired ones among them. An expired
--   run with reported usage counts as succeeded.
-- Locks: the runs, skipping locked ones.
-- Errors: none.
create or replace function api.forward_claim(p_limit integer, p_lease interval, p_with_windows boolean)
returns setof api.run
language sql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off  -- with statistics from before a backlog, the planner would read the whole table
set enable_bitmapscan = off
set enable_hashjoin = off
set enable_mergejoin = off
set jit = off
as $$
    with due as materialized (
        select a.run_id, a.outcome is null and a.expires_at <= now() as expires from api.run as a
        where a.forward_at <= now() and a.leased_until <= now() and (p_with_windows or a.charges is null)
        order by a.forward_at limit p_limit for no key update skip locked
    )
    update api.run as a
    set leased_until = now() + p_lease, revision = a.revision + d.expires::integer,
        closed_at = case when d.expires then now() else a.closed_at end,
        outcome = case when not d.expires then a.outcome when a.reports = '[]' then 'expired' else 'succeeded' end
    from due as d where a.run_id = d.run_id
    returning a.*
$$;
