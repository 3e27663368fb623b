-- Purpose: up to `p_limit` tenants after `p_after`, in order, that have a queue and are below their limit, each with
-- the due time of its oldest delivery. It reads one index entry of each queue, whatever its length, after those
-- of the members in `p_full`.
-- Locks: none.
-- Errors: none.
create or replace function seapost.tenant_waiting(
    p_destination text, p_concurrency int, p_suspects boolean, p_after text, p_limit int, p_full int[]
)
returns table (tenant text, available_at timestamptz)
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set enable_sort = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
begin
    return query
    with recursive heads (tenant, available_at) as (
        select p_after collate "C", null::timestamptz
        union all
        select n.tenant, n.available_at
        from heads as h
        cross join lateral (
            select r.tenant, r.available_at from seapost.delivery_ready as r
            where r.destination = p_destination and r.suspect = p_suspects and r.tenant > h.tenant and not r.blocked
              and r.member_id <> all (p_full)
            order by r.tenant, r.available_at limit 1) as n)
    select h.tenant, h.available_at from heads as h
    where h.available_at is not null
      and (select c.running from seapost.tenant_running(p_destination, h.tenant) as c) < p_concurrency
    limit p_limit;
end $$;
