-- Purpose: how much of an account's credit can expire without taking funds from open calls. Credit never pays for a
--   chargeback, so the cash that one has left the account owing does not count (REF-67).
-- Locks: none.
-- Errors: none.
create or replace function api.credit_unreserved(p_account text)
returns numeric
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
begin
    if not exists (
        select from billing.deposit as d
        where d.billing_account_id = p_account and d.kind = 'refund' and starts_with(d.deposit_ref, '|'))
    then
        return (select a.available from billing.account as a where a.billing_account_id = p_account);
    end if;
    return (
        select b.available + greatest(b.credit + b.charged - b.deposited - (
            select coalesce(sum(u.high - u.low), 0) from api.credit_use as u
            where u.account = p_account and u.credit_ref is null), 0)
        from api.account_read_v2(p_account) as b);
end $$;
