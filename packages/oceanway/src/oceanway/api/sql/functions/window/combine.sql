-- Purpose: replaces a window's charges by a single one, `amount`, because the pipeline stores as much for a charge as
--   for a hundred calls. Its unit is the last decimal place of the prices used, so its quantity is exact now and after
--   any decrease. If that quantity has more than 18 digits, the prices are cut after 13 places, and a second charge,
--   `fraction`, has the cost of the rest. The charges stay if that fails too. The report keeps the summed quantities.
-- Locks: the units' prices, until their first use commits; the caller holds the window.
-- Errors: none.
create or replace function api.window_combine(p_window api.spending_window, inout report jsonb, inout charges jsonb)
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_book constant text := 'ow.api/|window';  -- no tenant can use this name
    v_used record;
    v_charges jsonb;
    v_quantities jsonb;
begin
    select max(min_scale(p.price)) as places, min(b.currency) as currency,
        coalesce(sum((report ->> c.key)::numeric * (p.price - trunc(p.price, 13))), 0) as fraction
    into v_used
    from jsonb_each(charges) as c
    join api.price_book as b on b.name = c.value ->> 0 and b.version = c.value ->> 1
    cross join lateral (values ((b.prices ->> (c.value ->> 2))::numeric)) as p (price);
    if p_window.state = 'posted' then
        select a.charges into v_charges from api.run as a where a.run_id = p_window.run_id and a.charges ? 'amount';
    elsif p_window.amount * ('1e' || v_used.places)::numeric < 1e18 then
        v_charges := jsonb_build_object('amount', array[v_book, v_used.places::text, 'amount']);
    elsif v_used.places > 13 and p_window.amount < 1e5 and v_used.fraction < 1 then
        v_charges := jsonb_build_object(
            'amount', array[v_book, '13', 'amount'], 'fraction', array[v_book, '18', 'fraction']);
    end if;
    if v_charges is null then
        return;
    elsif p_window.state <> 'posted' then
        perform billing.account_price_v1(
            v_book, c.value ->> 1, c.key, v_used.currency, ('1e-' || (c.value ->> 1))::numeric)
        from jsonb_each(v_charges) as c;
    end if;
    select jsonb_object_agg(c.key, trim_scale(('1e' || (c.value ->> 1))::numeric * case
        when c.key = 'fraction' then v_used.fraction
        when v_charges ? 'fraction' then p_window.amount - v_used.fraction else p_window.amount end)::text)
    into v_quantities from jsonb_each(v_charges) as c;
    report := report || v_quantities;
    charges := v_charges;
end $$;
