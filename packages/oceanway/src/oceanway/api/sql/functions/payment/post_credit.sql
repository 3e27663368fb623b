-- Purpose: posts that refunds and disputes take p_change more of a payment's discount, and gives each month its share.
--   The shares are limited by the most that was ever taken, because the rest was spent.
-- Locks: none; the caller holds the payment and the account.
-- Errors: none.
create or replace function api.payment_post_credit(
    p_payment api.payment, p_paid api.payment_event, p_change numeric, p_entries bigint
)
returns void
language sql
set search_path = pg_catalog, pg_temp
as $$
    with posted as (
        select coalesce(d.occurred_at, d.booked_at) as at, d.amount, -sum(d.amount) over (order by d.booked_at) as taken
        from billing.deposit as d
        where d.billing_account_id = p_payment.account and d.origin_ref = p_payment.top_up || ':discount'
    ), history as (
        select h.at, h.ordinality, case when lead(h.at) over (order by h.ordinality) is null then t.total
            else least(s.credit, greatest(t.total, t.most)) end as taken
        from api.payment_history(p_payment, p_paid) with ordinality as h
        cross join api.payment_share(p_payment, p_paid, h.at) as s
        cross join (select p_change - coalesce(sum(p.amount), 0), max(p.taken) from posted as p) as t (total, most)
    ), entry as (
        select max(c.at) as at, sum(c.amount) as amount from (
            select least(h.at, now()), h.taken - lag(h.taken, 1, 0) over (order by h.ordinality) from history as h
            union all select p.at, p.amount from posted as p) as c (at, amount)
        where c.amount <> 0 group by api.period_bin('month', c.at)
    )
    select billing.account_post(
        format('|discount|%s|%s', p_payment.top_up, p_entries + row_number() over (order by e.amount)),
        p_payment.account, case when e.amount > 0 then 'expiry' else 'credit' end, -e.amount,
        p_payment.top_up || ':discount', e.at, null)
    from entry as e where e.amount <> 0
$$;
