-- Purpose: the month after a tenant's last closed one; null if none is closed.
-- Locks: none.
-- Errors: none.
create or replace function api.period_next(p_tenant text)
returns text
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select to_char(to_date(max(p.month), 'YYYY-MM') + interval '1 month', 'YYYY-MM')
    from api.period as p where p.tenant = p_tenant
$$;
