-- Purpose: counts a tenant's leases, including expired ones that await recovery. It has no settings, so that the
-- planner inlines it.
-- Locks: none.
-- Errors: none.
create or replace function seapost.tenant_running(p_destination text, p_tenant text)
returns table (running bigint)
language sql
stable
as $$
    select pg_catalog.count(*) from seapost.delivery_lease as l
    where l.destination operator(pg_catalog.=) p_destination and l.tenant operator(pg_catalog.=) p_tenant
$$;
