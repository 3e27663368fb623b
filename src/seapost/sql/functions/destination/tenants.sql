-- Purpose: for destination_status, the tenants that are at their limit and have deliveries waiting, and the oldest due
-- time among the first 10,000 tenants that are below it. That omits a tenant with more waiting than its limit, whose
-- wait is its own doing, and who is below the limit between any settlement and the next claim.
-- Locks: none.
-- Errors: none.
create or replace function seapost.destination_tenants(
    p_destination text, p_concurrency int, out at_limit text[], out starved_since timestamptz
)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set jit = off
as $$
    select array(
            select t.tenant
            from (select l.tenant from seapost.delivery_lease as l
                  where l.destination = p_destination and l.tenant is not null
                  group by l.tenant having count(*) >= p_concurrency) as t
            cross join lateral (
                select from seapost.delivery_ready as r
                where r.destination = p_destination and not r.suspect and r.tenant = t.tenant and not r.blocked
                order by r.available_at limit 1) as r
            order by t.tenant),
        (select min(w.available_at)
         from seapost.tenant_waiting(p_destination, p_concurrency, false, '', 10000, '{}') as w
         where not exists (
             select from seapost.delivery_ready as r
             where r.destination = p_destination and not r.suspect and r.tenant = w.tenant collate "C" and not r.blocked
             order by r.available_at offset p_concurrency))
    where p_concurrency is not null
$$;
