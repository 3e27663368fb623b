-- Purpose: price_book_list_v3 without the rules and the context length.
-- Locks: none.
-- Errors: none.
create or replace function api.price_book_list_v2(p_tenant text, p_name text, p_offset integer, p_limit integer)
returns table (name text, version text, currency text, prices jsonb, effective_at timestamptz)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return query select b.name, b.version, b.currency, b.prices, b.effective_at
    from api.price_book_list_v3(p_tenant, p_name, p_offset, p_limit) as b;
end $$;
