-- Purpose: the prices and reading rules of a call or run, and the units that it can be charged for; null means all.
-- Locks: none.
-- Errors: none; no row for an unknown run.
create or replace function api.run_prices_v2(p_run text)
returns table (
    prices jsonb, units text[], rules smallint, is_rules_assumed boolean, account text, price_book text,
    context_tokens bigint
)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return query
    select b.prices, c.units, b.rules, b.is_rules_assumed, c.account, b.name, b.context_tokens
    from api.call as c join api.price_book as b on b.ordinal = c.price_book
    where c.call_id = p_run;
    if not found then
        return query
        select b.prices, a.units, b.rules, b.is_rules_assumed, a.account, b.name, b.context_tokens from api.run as a
        join api.price_book as b on b.name = a.price_book and b.version = a.price_book_version
        where a.run_id = p_run;
    end if;
end $$;
