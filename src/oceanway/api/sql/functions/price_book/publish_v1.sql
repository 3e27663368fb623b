-- Purpose: price_book_publish_v3 for release 0.2.0, which reads by rules 1 and has no dates.
-- Locks: as price_book_publish_v3.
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
    perform api.price_book_publish_v3(p_tenant, p_name, p_version, p_currency, p_prices, null,
        (select 1 where not exists (select from api.price_book as b where b.name = p_name and b.version = p_version)),
        1, null);
end $$;
