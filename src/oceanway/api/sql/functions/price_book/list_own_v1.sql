-- Purpose: as price_book_list_v3, without the imported versions.
-- Locks: none.
-- Errors: none.
create or replace function api.price_book_list_own_v1(p_tenant text, p_name text, p_offset integer, p_limit integer)
returns setof api.price_book
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select b.* from api.price_book as b left join api.price_book_import as i using (name, version)
    where b.tenant = p_tenant and b.name = coalesce(p_name, b.name) and i.name is null
    order by b.ordinal offset p_offset limit p_limit
$$;
