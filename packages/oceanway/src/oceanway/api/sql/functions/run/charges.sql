-- Purpose: what billing has posted for each unit of a reservation. `reported` is the latest usage sent to the API, and
--   null for a run that was not admitted through it. Has no SET clause, so that the planner can inline it.
-- Locks: none.
-- Errors: none.
create or replace function api.run_charges(p_reservation text, p_reports jsonb)
returns table (
    price_book text, price_book_version text, unit text, unit_price numeric, reported numeric, quantity numeric,
    amount numeric, debt numeric, waived numeric
)
language sql
stable
as $$
    select p.price_book_ref, p.price_book_version, p.quantity_unit, p.unit_price, u.reported,
        case when u.reported is null or p.unit_price = 0 then u.reported
             else round(d.settled_amount + d.exposure_amount + d.waived_amount, 40) / p.unit_price end,
        d.settled_amount, d.exposure_amount, d.waived_amount
    from billing.dimension_state as d
    join billing.settlement_inbox as i using (settlement_dimension_id)
    join billing.price as p
        on p.price_book_ref = i.settlement_economic_identity ->> 'priceBookRef'
       and p.price_book_version = i.settlement_economic_identity ->> 'priceBookVersion'
       and p.quantity_unit = i.settlement_economic_identity ->> 'quantityUnit'
       and p.currency = i.settlement_economic_identity ->> 'currency'
    cross join lateral (values (
        case when p_reports is not null then coalesce((p_reports -> -1 ->> p.quantity_unit)::numeric, 0) end
    )) as u (reported)
    where d.billing_reservation_id = p_reservation
$$;
