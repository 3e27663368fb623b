-- Purpose: takes a reservation's advance out of the amount that the ledger has just returned to its account. If a
--   finalization has charged more than was reserved, that amount is negative, and the advance grows.
--   A repaid advance stays while there is debt, because the decrease of another dimension may still cancel that.
-- Locks: none; the caller holds the account.
-- Errors: none.
create or replace function billing.advance_repay(p_reservation text, p_returned numeric)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_advance billing.advance;
begin
    delete from billing.advance as v where v.billing_reservation_id = p_reservation returning * into v_advance;
    if not found then
        return;
    end if;
    insert into billing.advance (billing_reservation_id, billing_account_id, amount)
    select p_reservation, v_advance.billing_account_id, greatest(v_advance.amount - p_returned, 0)
    from billing.reservation as r
    where r.billing_reservation_id = p_reservation and (v_advance.amount > p_returned or r.exposure_open > 0);
    update billing.account as a set available = a.available - least(v_advance.amount, p_returned)
    where a.billing_account_id = v_advance.billing_account_id;
end $$;
