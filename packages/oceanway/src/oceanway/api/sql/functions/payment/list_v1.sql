-- Purpose: a page of the payments that were made in a tenant's month, oldest first, with their refunds and disputes so
--   far. It omits other products. If Stripe has reported only a payment's refunds or disputes, the first one dates it.
-- Locks: none.
-- Errors: none.
create or replace function api.payment_list_v1(p_tenant text, p_month text, p_offset integer, p_limit integer)
returns table (
    id text, paid_at timestamptz, tenant text, account text, currency text, paid numeric, tax numeric, discount numeric,
    refunded numeric, disputed numeric, top_up numeric, credit numeric, status text
)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    with month as (
        select e.payment_id, min(e.currency) as currency, tstzrange(m.start_at, m.end_at) as span
        from api.period_find(p_tenant, p_month, null) as m
        join api.payment_event as e on e.created_at >= m.start_at and e.created_at < m.end_at
        where e.kind not in ('unpaid', 'failed') group by e.payment_id, span
    )
    select p.payment_id, k.at, p.tenant, p.account, k.currency, e.amount, e.tax, e.discount, t.refunded, t.disputed,
        p.amount, p.credit, case when p.amount is null or p.reported_at > coalesce(p.dismissed_at, '-infinity')
            then coalesce(p.cause, 'booked') else 'booked' end
    from month as m join api.payment as p using (payment_id)
    cross join api.payment_paid(p.payment_id) as e
    cross join lateral (
        select coalesce(e.created_at, min(f.created_at)), coalesce(e.currency, m.currency) from api.payment_event as f
        where f.payment_id = p.payment_id and f.kind not in ('unpaid', 'failed')) as k (at, currency)
    cross join api.payment_taken(p.payment_id, k.currency, 'infinity') as t
    where (p.amount is not null or p.cause is not null) and api.payment_is_handled_by(p, p_tenant) and m.span @> k.at
    order by k.at, p.payment_id offset p_offset limit p_limit
$$;
