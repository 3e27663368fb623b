-- Purpose: fixes the units, prices, date and reading rules of a version. The caller enters the same prices in billing.
--   Without a date, a version of a book that has dated ones takes effect now, so that it neither reprices the past nor
--   goes unused. Without p_rules it has those of price_book_default_rules, and at least p_rules_min.
--   A new book has rules 3 if those rules would miss some of its units, and no version of the tenant misses one of
--   these too: then no program can be reporting them separately. p_rules_needed has the rules that read each unit.
-- Locks: the book's name (advisory), then the version.
-- Errors: OW001 the version exists with different content; OW003 as price_book_check_undated.
-- Returns: the version.
create or replace function api.price_book_publish_v3(
    p_tenant text, p_name text, p_version text, p_currency text, p_prices jsonb, p_effective_at timestamptz,
    p_rules integer, p_rules_min integer, p_context_tokens bigint, p_rules_needed jsonb default '{}'
)
returns table (
    name text, version text, currency text, prices jsonb, effective_at timestamptz, rules smallint,
    context_tokens bigint, is_rules_assumed boolean
)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_rules integer;
    v_missed text[];
begin
    perform pg_advisory_xact_lock(hashtextextended('api.price_book ' || p_name, 0));
    perform api.price_book_check_undated(p_name, p_version, p_prices) where p_effective_at is null;
    v_rules := coalesce(p_rules, greatest(api.price_book_default_rules(p_tenant, p_name), p_rules_min));
    v_missed := array(select n.key from jsonb_each_text(p_rules_needed) as n where n.value::integer > v_rules);
    if p_rules is null and v_missed <> '{}' and not exists (
        select from api.price_book as b
        where b.name = p_name or (b.tenant = p_tenant and exists (
            select from unnest(v_missed) as m (unit)
            where b.prices ? m.unit and b.rules < (p_rules_needed ->> m.unit)::integer))
    ) then
        v_rules := 3;
    end if;
    insert into api.price_book (
        tenant, name, version, currency, prices, effective_at, rules, context_tokens, is_rules_assumed)
    values (p_tenant, p_name, p_version, p_currency, p_prices,
        coalesce(p_effective_at, (
            select clock_timestamp() from api.price_book as b
            where b.name = p_name and b.effective_at is not null limit 1)),
        v_rules, p_context_tokens, p_rules is null and coalesce(
            (select b.is_rules_assumed from api.price_book as b where b.name = p_name order by b.ordinal desc limit 1),
            v_rules = 3))
    on conflict do nothing;
    return query select b.name, b.version, b.currency, b.prices, b.effective_at, b.rules, b.context_tokens,
        b.is_rules_assumed
    from api.price_book as b
    where b.name = p_name and b.version = p_version and b.currency = p_currency and b.prices = p_prices
      and (p_effective_at is null or b.effective_at = p_effective_at) and (p_rules is null or b.rules = p_rules)
      and (p_context_tokens is null or b.context_tokens = p_context_tokens);
    if not found then
        raise exception using errcode = 'OW001', message =
            'version: already published with different prices, rules, context or another date; publish a new version';
    end if;
end $$;
