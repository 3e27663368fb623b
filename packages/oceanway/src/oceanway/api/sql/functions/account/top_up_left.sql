-- Purpose: a top-up less its refunds, chargebacks and void, down to 0; null if the account has no such top-up.
-- Locks: none.
-- Errors: none.
create or replace function api.account_top_up_left(p_account text, p_top_up text)
returns numeric
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select greatest(0, t.amount + (
        select coalesce(sum(d.amount), 0) from billing.deposit as d
        where d.billing_account_id = p_account and d.origin_ref = p_top_up))
    from billing.deposit as t where t.deposit_ref = p_top_up and t.billing_account_id = p_account and t.kind = 'top_up'
$$;
