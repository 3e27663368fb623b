-- Purpose: sets a reservation's advance to the difference between its accepted charges and the ledger, so that the
--   account pays and owes exactly what was accepted (REF-59).
-- Locks: none; the caller holds the account, so the ledger's amounts do not change.
-- Errors: none.
create or replace function billing.advance_sync(p_reservation text, p_account text)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_row billing.reservation;
    v_amount numeric;
    v_debt numeric;
    v_before numeric;
begin
    select * into v_row from billing.reservation as r where r.billing_reservation_id = p_reservation;
    select coalesce(case v_row.state when 'open' then v_row.reserved_amount else v_row.settled end, 0)
            - coalesce(sum(c.paid), 0),
        coalesce(sum(c.quantity * c.unit_price - c.paid - c.waived), 0) - coalesce(v_row.exposure_open, 0)
    into v_amount, v_debt from billing.accepted_charge as c where c.billing_reservation_id = p_reservation;
    delete from billing.advance as v where v.billing_reservation_id = p_reservation returning v.amount into v_before;
    insert into billing.advance (billing_reservation_id, billing_account_id, amount, debt)
    select p_reservation, p_account, v_amount, v_debt where v_amount <> 0 or v_debt <> 0 or v_row.state = 'open';
    update billing.account as a set available = a.available + v_amount - coalesce(v_before, 0)
    where a.billing_account_id = p_account and v_amount <> coalesce(v_before, 0);
end $$;
