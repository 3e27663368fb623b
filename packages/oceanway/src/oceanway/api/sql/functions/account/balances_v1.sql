-- Purpose: an account's balances. The cost of a closed call counts as charged even before its window is in the ledger,
--   and so does that of a run with an advance.
-- Locks: none.
-- Errors: none.
create or replace function api.account_balances_v1(p_account text)
returns table (currency text, deposited numeric, available numeric, reserved numeric, charged numeric, debt numeric)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select a.currency, a.deposited, a.available, h.reserved, a.deposited - a.available - h.reserved,
        billing.account_debt(p_account)
    from billing.account as a
    cross join lateral (
        select coalesce(sum(r.reserved_amount) filter (where w.run_id is null and v.amount is null), 0) as reserved
        from billing.reservation as r
        left join api.spending_window as w using (run_id)
        left join billing.advance as v using (billing_reservation_id)
        where r.billing_account_id = p_account and r.state = 'open') as o
    cross join lateral (
        select o.reserved + a.held - coalesce(sum(w.amount), 0) as reserved from api.spending_window as w
        where w.account = p_account and w.state in ('open', 'closed')) as h
    where a.billing_account_id = p_account
$$;
