-- Purpose: an account's present figures for [p_start, p_end), from one snapshot. The cost of earlier months comes from
--   their windows, so that their calls are not read. Amounts are decimal text.
-- Locks: none.
-- Errors: as account_charges. Null for an unknown account.
create or replace function api.account_statement_v2(p_account text, p_start timestamptz, p_end timestamptz)
returns jsonb
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    with bound as (
        select date_trunc('month', s.at, 'UTC') as month_at, s.at as start_at, coalesce(p_end, 'infinity') as end_at
        from coalesce(p_start, '-infinity') as s (at)
    ), charge as (
        select c.* from bound as b, api.account_charges(p_account, array[b.month_at, b.start_at, b.end_at]) as c
    )
    select jsonb_build_object(
        'currency', a.currency,
        'runs', coalesce(c.runs, 0), 'pending_runs', coalesce(c.pending_runs, 0), 'lines', coalesce(c.lines, '[]'),
        'funds_before', f, 'funds_after', api.account_net_funds(p_account, b.start_at, f, b.end_at),
        'cost_before', (
            select coalesce(sum(k.cost), 0)::text from (
                select e.cost from charge as e where e.part = 1
                union all
                select w.amount from api.spending_window as w
                where w.account = p_account and w.month < b.month_at at time zone 'UTC'
                union all
                select r.settled + r.exposure_open from billing.reservation as r left join api.run as u using (run_id)
                where r.billing_account_id = p_account and u.charges is null
                  and coalesce(u.occurred_at, r.admitted_at) < b.month_at
                  and not exists (select from api.run_accepted(r.run_id))
                union all
                select t.amount + t.debt
                from api.account_accepted(p_account) as u cross join lateral api.run_accepted(u.run_id) as t
                where u.occurred_at < b.month_at) as k))
    from billing.account as a cross join bound as b left join charge as c on c.part = 2
    cross join api.account_funds(p_account, b.start_at) as f
    where a.billing_account_id = p_account
$$;
