-- Purpose: follows a posting of the ledger, which has returned p_returned to the account. Accepted charges absorb it,
--   except that a late charge pays their debt. Once the ledger has a dimension's accepted cost, its waiver counts too.
--   What was paid of an open exposure stays an advance until the case is closed.
--   p_key is null for all dimensions. A change from p_cost_before is passed to the API's credit, if that is installed.
-- Locks: none; the caller holds the account.
-- Errors: none.
create or replace function billing.advance_follow(
    p_reservation text, p_key text, p_returned numeric, p_cost_before numeric
)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_row billing.reservation;
    v_cost numeric;
begin
    select * into strict v_row from billing.reservation as r where r.billing_reservation_id = p_reservation;
    if exists (select from billing.accepted_charge as c where c.billing_reservation_id = p_reservation) then
        update billing.accepted_charge as c set paid = least(d.settled_amount, c.quantity * c.unit_price - c.waived)
        from billing.dimension_state as d
        where c.billing_reservation_id = p_reservation and d.billing_reservation_id = p_reservation
          and d.charge_dimension_key = c.charge_dimension_key and d.settled_amount > c.paid
          and p_key = c.charge_dimension_key and p_returned < 0;
        update billing.accepted_charge as c set waived = d.waived_amount, paid = case
            when d.exposure_amount > 0 then least(c.paid, c.quantity * c.unit_price - d.waived_amount)
            else d.settled_amount end
        from billing.dimension_state as d
        where c.billing_reservation_id = p_reservation and d.billing_reservation_id = p_reservation
          and d.charge_dimension_key = c.charge_dimension_key and p_key = c.charge_dimension_key
          and d.settled_amount + d.exposure_amount + d.waived_amount = c.quantity * c.unit_price
          and d.settled_amount <= c.paid and (d.settled_amount, d.waived_amount) <> (c.paid, c.waived);
        perform billing.advance_sync(p_reservation, v_row.billing_account_id);
    elsif p_key is null or p_returned > 0 then
        perform billing.advance_repay(p_reservation, p_returned);
    end if;
    v_cost := billing.advance_cost(p_reservation);
    if v_cost <> p_cost_before and to_regproc('api.credit_follow_ledger') is not null then
        perform api.credit_follow_ledger(v_row.billing_account_id, v_row.run_id, p_cost_before, v_cost);
    end if;
end $$;
