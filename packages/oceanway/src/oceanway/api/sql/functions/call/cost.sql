-- Purpose: the exact cost of quantities at the prices of a price book version, and the sum of the quantities.
-- Locks: none.
-- Errors: OW003 a unit without a price, or a negative quantity.
create or replace function api.call_cost(p_price_book bigint, p_usage jsonb, out amount numeric, out volume numeric)
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_is_valid boolean;
begin
    select coalesce(sum(u.value::numeric * (b.prices ->> u.key)::numeric), 0), coalesce(sum(u.value::numeric), 0),
        bool_and(b.prices ? u.key and u.value::numeric >= 0)
    into amount, volume, v_is_valid
    from api.price_book as b cross join jsonb_each_text(p_usage) as u where b.ordinal = p_price_book;
    if not v_is_valid then
        raise exception using errcode = 'OW003', message = 'usage: must have priced units and no negative quantity';
    end if;
end $$;
