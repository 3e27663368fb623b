-- Purpose: one version of a price book; if p_version is null, the one that prices a call at p_at: the latest to
--   take effect by then, or else the last one published without a date.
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
    where b.name = p_name and coalesce(b.version = p_version, b.effective_at <= p_at, true)
    order by b.effective_at desc nulls last, b.ordinal desc limit 1;
end $$;
