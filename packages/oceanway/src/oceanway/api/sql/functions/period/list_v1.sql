-- Purpose: a page of a tenant's closed periods, oldest first.
-- Locks: none.
-- Errors: none.
create or replace function api.period_list_v1(p_tenant text, p_offset integer, p_limit integer)
returns setof api.period
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select * from api.period as p where p.tenant = p_tenant order by p.month offset p_offset limit p_limit
$$;
