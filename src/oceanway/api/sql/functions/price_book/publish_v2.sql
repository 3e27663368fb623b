-- Purpose: fixes the units, prices and date of a version. The caller enters the same prices in billing. Without a date,
--   a version of a book that has dated ones takes effect now, so that it neither reprices the past nor goes unused.
-- Locks: the book's name (advisory), then the version.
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
    perform pg_advisory_xact_lock(hashtextextended('api.price_book ' || p_name, 0));
    insert into api.price_book (tenant, name, version, currency, prices, effective_at)
    values (p_tenant, p_name, p_version, p_currency, p_prices, coalesce(p_effective_at, (
        select clock_timestamp() from api.price_book as b
        where b.name = p_name and b.effective_at is not null limit 1)))
    on conflict do nothing;
    return query select b.name, b.version, b.currency, b.prices, b.effective_at from api.price_book as b
    where b.name = p_name and b.version = p_version and b.currency = p_currency and b.prices = p_prices
      and (p_effective_at is null or b.effective_at = p_effective_at);
    if not found then
        raise exception using errcode = 'OW001',
            message = 'version: already published with different prices or another date; publish a new version';
    end if;
end $$;
