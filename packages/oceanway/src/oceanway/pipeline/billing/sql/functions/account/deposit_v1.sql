-- Purpose: records a deposit. Idempotent by its reference.
-- Locks: the account row.
-- Errors: OW001 the reference belongs to another deposit; OW004 no such account; 23514 the amount is not positive.
-- Returns: whether the deposit is new.
create or replace function billing.account_deposit_v1(p_deposit_ref text, p_account text, p_amount numeric)
returns boolean
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return billing.account_post(p_deposit_ref, p_account, 'top_up', p_amount, null, null, null);
end $$;
