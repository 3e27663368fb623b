-- Purpose: replaces a window's charges by a single one, `amount`, because the pipeline stores as much for a charge as
--   for a hundred calls. Its unit is the last decimal place of the prices used, so its quantity is exact now and after
--   any decrease. The charges stay if that quantity has more than 18 digits. The report keeps the summed quantities.
-- Locks: the unit's price, until its first use commits; the caller holds the window.
-- Errors: none.
create or replace function api.window_combine(p_window api.spending_window, inout report jsonb, inout charges jsonb)
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_book constant text := 'ow.api/|window';  -- no tenant can use this name
    v_places integer;
    v_currency text;
begin
    if p_window.state = 'posted' then
        select (a.charges -> 'amount' ->> 1)::integer into v_places from api.run as a where a.run_id = p_window.run_id;
    else
        select max(min_scale((b.prices ->> (c.value ->> 2))::numeric)), min(b.currency) into v_places, v_currency
        from jsonb_each(charges) as c
        join api.price_book as b on b.name = c.value ->> 0 and b.version = c.value ->> 1;
        if v_places is null or p_window.amount * ('1e' || v_places)::numeric >= 1e18 then
            return;
        end if;
        perform billing.account_price_v1(v_book, v_places::text, 'amount', v_currency, ('1e-' || v_places)::numeric);
        charges := jsonb_build_object('amount', jsonb_build_array(v_book, v_places::text, 'amount'));
    end if;
    if v_places is not null then
        report := report
            || jsonb_build_object('amount', trim_scale(p_window.amount * ('1e' || v_places)::numeric)::text);
    end if;
end $$;
