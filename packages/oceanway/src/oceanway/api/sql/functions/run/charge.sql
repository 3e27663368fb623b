-- Purpose: charges a whole run that has just succeeded, ahead of the ledger.
-- Locks: the account; the caller holds the run.
-- Errors: none.
create or replace function api.run_charge(p_run text, p_account text)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_before numeric;
begin
    perform from billing.account as a where a.billing_account_id = p_account for no key update;
    if not exists (select from billing.accepted_charge as c where c.billing_reservation_id = p_run) then
        v_before := billing.advance_cost(p_run);
        perform api.run_adopt(p_run);
        perform api.credit_follow(p_account, p_run, v_before, billing.advance_cost(p_run),
            (select r.admitted_at from billing.reservation as r where r.run_id = p_run));
    end if;
end $$;
