-- Purpose: fixes the units and prices of a version. The caller enters the same prices in billing.
-- Locks: the version.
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
    insert into api.price_book (tenant, name, version, currency, prices)
    values (p_tenant, p_name, p_version, p_currency, p_prices) on conflict do nothing;
    perform from api.price_book as b
    where b.name = p_name and b.version = p_version and b.currency = p_currency and b.prices = p_prices;
    if not found then
        raise exception using errcode = 'OW001',
            message = 'version: already published with different prices; publish a new version';
    end if;
end $$;
