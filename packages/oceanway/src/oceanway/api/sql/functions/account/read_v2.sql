-- Purpose: an account's balances, with its unspent credit, the cash that can be refunded, and its alert's threshold.
-- Locks: none.
-- Errors: none.
create or replace function api.account_read_v2(p_account text)
returns table (
    currency text, deposited numeric, available numeric, reserved numeric, charged numeric, debt numeric,
    balance numeric, credit numeric, refundable numeric, low_balance numeric
)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select b.*, b.deposited - b.charged - b.debt, k.credit,
        greatest(least(b.available, b.deposited - b.charged - k.credit) - b.debt, 0),
        (select l.threshold from api.balance_alert as l where l.account = p_account)
    from api.account_balances_v1(p_account) as b
    cross join lateral (
        select coalesce(sum(c.unspent), 0) as credit from api.credit as c where c.account = p_account) as k
$$;
