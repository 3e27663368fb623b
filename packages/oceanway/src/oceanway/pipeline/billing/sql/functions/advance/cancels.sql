-- Purpose: whether an accepted correction has lowered a dimension's cost below p_cost. Without accepted charges, any
--   advance may stand for such a correction.
-- Locks: none.
-- Errors: none.
create or replace function billing.advance_cancels(p_state billing.dimension_state, p_cost numeric)
returns boolean
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
begin
    return coalesce(
        (select p_cost > sum(c.quantity * c.unit_price * (c.charge_dimension_key = p_state.charge_dimension_key)::int)
         from billing.accepted_charge as c where c.billing_reservation_id = p_state.billing_reservation_id),
        p_cost = p_state.settled_amount + p_state.exposure_amount + p_state.waived_amount and exists (
            select from billing.advance as v where v.billing_reservation_id = p_state.billing_reservation_id));
end $$;
