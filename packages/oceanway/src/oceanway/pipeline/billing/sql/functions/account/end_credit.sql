-- Purpose: lets the API, if that is installed, take ended credit out of the balance before it covers anything (REF-61).
-- Locks: none; the caller holds the account.
-- Errors: none.
create or replace function billing.account_end_credit(p_account text)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    if to_regproc('api.credit_end') is not null then
        perform api.credit_end(p_account);
    end if;
end $$;
