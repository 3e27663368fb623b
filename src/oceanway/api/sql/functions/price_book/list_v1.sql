-- Purpose: a page of a tenant's price book versions, in order of publication.
-- Locks: none.
-- Errors: none.
create or replace function api.price_book_list_v1(p_tenant text, p_offset integer, p_limit integer)
returns table (name text, version text, currency text, prices jsonb)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select b.name, b.version, b.currency, b.prices from api.price_book as b
    where b.tenant = p_tenant order by b.ordinal offset p_offset limit p_limit
$$;
