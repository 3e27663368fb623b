-- Purpose: lets credit pay for an overdraft, then posts the expiry of ended credit.
-- Locks: none; the caller holds the account.
-- Errors: none.
create or replace function api.credit_apply(p_account text)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    perform api.credit_cover(p_account);
    perform api.credit_end(p_account);
end $$;
