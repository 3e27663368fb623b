-- Purpose: one version of a price book; the last one published if p_version is null.
-- Locks: none.
-- Errors: none.
create or replace function api.price_book_read_v1(p_name text, p_version text)
returns table (name text, version text, currency text, prices jsonb)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select b.name, b.version, b.currency, b.prices from api.price_book as b
    where b.name = p_name and (p_version is null or b.version = p_version) order by b.ordinal desc limit 1
$$;
