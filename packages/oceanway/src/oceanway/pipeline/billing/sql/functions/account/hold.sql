-- Purpose: moves an amount from an account's available balance to its held funds, or back if it is negative.
-- Locks: the account.
-- Errors: none.
-- Returns: false, with nothing changed, if p_needs_cover is set and the balance less open debt is below the amount.
create or replace function billing.account_hold(p_account text, p_amount numeric, p_needs_cover boolean)
returns boolean
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    -- Locked first, so that the next statement sees the debt of a transaction that held the account.
    perform from billing.account as a where a.billing_account_id = p_account for no key update;
    if p_needs_cover then
        perform billing.account_end_credit(p_account);
    end if;
    update billing.account as a set available = a.available - p_amount, held = a.held + p_amount
    where a.billing_account_id = p_account
      and (not p_needs_cover or a.available >= p_amount + billing.account_debt(p_account));
    return found;
end $$;
