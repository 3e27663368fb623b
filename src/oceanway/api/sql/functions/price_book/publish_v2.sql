-- Purpose: price_book_publish_v3 for release 0.3.0, which reads by rules 2.
-- Locks: as price_book_publish_v3.
-- Errors: OW001 the version exists with different content.
-- Returns: the version.
create or replace function api.price_book_publish_v2(
    p_tenant text, p_name text, p_version text, p_currency text, p_prices jsonb, p_effective_at timestamptz
)
returns table (name text, version text, currency text, prices jsonb, effective_at timestamptz)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return query select b.name, b.version, b.currency, b.prices, b.effective_at
    from api.price_book_publish_v3(
        p_tenant, p_name, p_version, p_currency, p_prices, p_effective_at,
        (select 2 where not exists (select from api.price_book as e where e.name = p_name and e.version = p_version)),
        2, null) as b;
end $$;
