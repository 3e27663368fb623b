-- Purpose: a page of a tenant's price book versions, in order of publication; those of one book if p_name is not null.
--   p_only_own leaves out the imported ones.
-- Locks: none.
-- Errors: none.
create or replace function api.price_book_list_v4(
    p_tenant text, p_name text, p_offset integer, p_limit integer, p_only_own boolean
)
returns table (
    name text, version text, currency text, prices jsonb, effective_at timestamptz, rules smallint,
    context_tokens bigint, is_rules_assumed boolean, is_imported boolean, markup numeric
)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    if p_name is null then
        return query select b.name, b.version, b.currency, b.prices, b.effective_at, b.rules, b.context_tokens,
            b.is_rules_assumed, i.name is not null, i.markup
        from api.price_book as b left join api.price_book_import as i using (name, version)
        where b.tenant = p_tenant and (i.name is null or not p_only_own)
        order by b.ordinal offset p_offset limit p_limit;
    else  -- the stored name includes the tenant
        return query select b.name, b.version, b.currency, b.prices, b.effective_at, b.rules, b.context_tokens,
            b.is_rules_assumed, i.name is not null, i.markup
        from api.price_book as b left join api.price_book_import as i using (name, version)
        where b.name = p_name and (i.name is null or not p_only_own)
        order by b.ordinal offset p_offset limit p_limit;
    end if;
end $$;
