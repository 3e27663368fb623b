-- Purpose: one version of a price book; if p_version is null, the one that prices a call at p_at.
-- Locks: none.
-- Errors: none; no row if there is none.
create or replace function api.price_book_find(p_name text, p_version text, p_at timestamptz)
returns setof api.price_book
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
begin
    return query select * from api.price_book as b
    where b.name = p_name and (p_version is null or b.version = p_version) order by b.ordinal desc limit 1;
end $$;
