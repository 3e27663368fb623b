-- Purpose: one version of a price book; the one in effect now if p_version is null.
-- Locks: none.
-- Errors: none.
create or replace function api.price_book_read_v1(p_name text, p_version text)
returns table (name text, version text, currency text, prices jsonb)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return query select b.name, b.version, b.currency, b.prices from api.price_book_find(p_name, p_version, now()) as b;
end $$;
