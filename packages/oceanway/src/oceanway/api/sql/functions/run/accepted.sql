-- Purpose: a run's accepted charges, which take the place of the ledger's on bills. Has no SET clause, so that the
--   planner can inline it.
-- Locks: none.
-- Errors: none.
create or replace function api.run_accepted(p_run text)
returns table (unit text, unit_price numeric, quantity numeric, amount numeric, debt numeric, waived numeric)
language sql
stable
as $$
    select c.charge_dimension_key, c.unit_price, c.quantity, c.paid, c.quantity * c.unit_price - c.paid - c.waived,
        c.waived
    from billing.accepted_charge as c where c.billing_reservation_id = p_run
$$;
