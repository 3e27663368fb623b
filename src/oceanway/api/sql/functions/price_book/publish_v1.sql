-- Purpose: price_book_publish_v2 without a date.
-- Locks: as price_book_publish_v2.
-- Errors: OW001 the version exists with different content.
create or replace function api.price_book_publish_v1(
    p_tenant text, p_name text, p_version text, p_currency text, p_prices jsonb
)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform api.price_book_publish_v2(p_tenant, p_name, p_version, p_currency, p_prices, null);
end $$;
