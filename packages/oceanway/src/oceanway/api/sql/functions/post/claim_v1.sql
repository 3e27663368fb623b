-- Purpose: leases windows and calls whose run must be created or corrected, and returns the IDs of those runs. A window
--   that has been open for p_window_age is closed first.
-- Locks: the windows and calls, skipping locked ones.
-- Errors: none.
create or replace function api.post_claim_v1(p_limit integer, p_lease interval, p_window_age interval)
returns setof text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off  -- with statistics from before a backlog, the planner would read the whole table
set enable_bitmapscan = off
set enable_hashjoin = off
set enable_mergejoin = off
set jit = off
as $$
declare
    v_count integer;
begin
    return query
    with due as materialized (
        select w.window_id from api.spending_window as w
        where w.due_at <= now() order by w.due_at limit p_limit for no key update skip locked
    ), aged as materialized (
        select w.window_id from api.spending_window as w
        where w.state = 'open' and w.opened_at <= now() - p_window_age and (w.due_at <= now()) is not true
        order by w.opened_at limit p_limit - (select count(*) from due) for no key update skip locked)
    update api.spending_window as w
    set due_at = now() + p_lease, claimed_at = coalesce(w.claimed_at, now()),
        state = case w.state when 'open' then 'closed' else w.state end
    where w.window_id = any (array(table due union all table aged))
    returning w.run_id;
    get diagnostics v_count = row_count;
    return query
    with due as materialized (
        select c.call_id from api.call as c
        where c.run_due_at <= now() and api.call_is_postable(c)
        order by c.run_due_at limit p_limit - v_count for no key update skip locked)
    update api.call as c set run_due_at = now() + p_lease, claimed_at = coalesce(c.claimed_at, now())
    from due as d where c.call_id = d.call_id
    returning c.call_id;
end $$;
