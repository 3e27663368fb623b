-- Purpose: an account's balances.
-- Locks: none.
-- Errors: none.
create or replace function api.account_read_v1(p_account text)
returns table (currency text, deposited numeric, available numeric, reserved numeric, charged numeric, debt numeric)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select a.currency, a.deposited, a.available, o.reserved, a.deposited - a.available - o.reserved, o.debt
    from billing.account as a
    cross join lateral (
        select coalesce(sum(r.reserved_amount) filter (where r.state = 'open'), 0) as reserved,
            coalesce(sum(r.exposure_open), 0) as debt
        from billing.reservation as r
        where r.billing_account_id = p_account and (r.state = 'open' or r.exposure_open > 0)) as o
    where a.billing_account_id = p_account
$$;
