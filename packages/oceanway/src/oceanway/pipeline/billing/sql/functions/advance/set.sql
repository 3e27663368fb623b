-- Purpose: lets an account pay exactly p_paid for a window's run from now on, ahead of the ledger (REF-59). The
--   caller has reported usage that brings the ledger to this amount, and never reports an increase.
-- Locks: none; the caller holds the account, so the ledger's amounts do not change.
-- Errors: none; a run without a reservation is ignored.
create or replace function billing.advance_set(p_run text, p_paid numeric)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_row billing.reservation;
    v_before numeric;
    v_amount numeric;
begin
    select * into v_row from billing.reservation as r where r.run_id = p_run;
    if not found then
        return;
    end if;
    v_amount := case v_row.state when 'open' then v_row.reserved_amount else v_row.settled end - p_paid;
    delete from billing.advance as v where v.billing_reservation_id = v_row.billing_reservation_id
    returning v.amount into v_before;
    insert into billing.advance (billing_reservation_id, billing_account_id, amount)
    select v_row.billing_reservation_id, v_row.billing_account_id, v_amount
    where v_amount > 0 or v_row.state = 'open' or v_row.exposure_open > 0;
    update billing.account as a set available = a.available + v_amount - coalesce(v_before, 0)
    where a.billing_account_id = v_row.billing_account_id;
end $$;
