-- Purpose: what an account owes, including corrections that are on their way to the ledger.
-- Locks: none.
-- Errors: none.
create or replace function billing.account_debt(p_account text)
returns numeric
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
begin
    return (select coalesce(sum(r.exposure_open), 0) from billing.reservation as r
            where r.billing_account_id = p_account and r.exposure_open > 0)
        + (select coalesce(sum(v.debt), 0) from billing.advance as v
           where v.billing_account_id = p_account and v.debt <> 0);
end $$;
