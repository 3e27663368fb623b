-- Purpose: what an account has paid for a dimension ahead of the ledger; negative for a refund.
-- Locks: none.
-- Errors: none; null without an accepted charge.
create or replace function billing.advance_paid(p_state billing.dimension_state)
returns numeric
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
begin
    return (
        select c.paid - p_state.settled_amount from billing.accepted_charge as c
        where c.billing_reservation_id = p_state.billing_reservation_id
          and c.charge_dimension_key = p_state.charge_dimension_key);
end $$;
