-- Purpose: re-arms the alerts of recovered accounts, then disarms and returns those whose balance is below their
--   threshold. The caller appends their events in this transaction. Reservations do not lower a balance.
-- Locks: the alerts, skipping locked ones.
-- Errors: none.
create or replace function api.alert_claim_v1(p_limit integer)
returns table (tenant text, account text, currency text, balance numeric, threshold numeric)
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    with recovered as materialized (
        select l.account from api.balance_alert as l
        join billing.account as a on a.billing_account_id = l.account
        where not l.is_armed and case when a.available >= l.threshold
            then (select b.balance from api.account_read_v2(l.account) as b) >= l.threshold end
        for no key update of l skip locked)
    update api.balance_alert as l set is_armed = true from recovered as r where l.account = r.account;

    with candidate as materialized (
        select l.account from api.balance_alert as l
        join billing.account as a on a.billing_account_id = l.account
        left join (
            select d.billing_account_id, sum(d.debt) as debt from (
                select r.billing_account_id, r.exposure_open as debt from billing.reservation as r
                where r.exposure_open > 0
                union all
                select v.billing_account_id, v.debt from billing.advance as v where v.debt <> 0) as d
            group by 1) as o using (billing_account_id)
        where l.is_armed and a.available - coalesce(o.debt, 0) < l.threshold
    ), low as materialized (
        select l.account, b.currency, b.balance from candidate as c join api.balance_alert as l using (account)
        cross join lateral api.account_read_v2(c.account) as b
        where l.is_armed and b.balance < l.threshold limit p_limit for no key update of l skip locked)
    update api.balance_alert as l set is_armed = false from low as w where l.account = w.account
    returning l.tenant, l.account, w.currency, w.balance, l.threshold
$$;
