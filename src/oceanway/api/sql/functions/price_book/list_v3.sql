-- Purpose: a page of a tenant's price book versions, in order of publication; those of one book if p_name is not null.
-- Locks: none.
-- Errors: none.
create or replace function api.price_book_list_v3(p_tenant text, p_name text, p_offset integer, p_limit integer)
returns table (
    name text, version text, currency text, prices jsonb, effective_at timestamptz, rules smallint,
    context_tokens bigint, is_rules_assumed boolean
)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    if p_name is null then
        return query select b.name, b.version, b.currency, b.prices, b.effective_at, b.rules, b.context_tokens,
            b.is_rules_assumed
        from api.price_book as b
        where b.tenant = p_tenant order by b.ordinal offset p_offset limit p_limit;
    else  -- the stored name includes the tenant
        return query select b.name, b.version, b.currency, b.prices, b.effective_at, b.rules, b.context_tokens,
            b.is_rules_assumed
        from api.price_book as b
        where b.name = p_name order by b.ordinal offset p_offset limit p_limit;
    end if;
end $$;
