-- Purpose: a page of the payments that need an operator, of one tenant or of all, oldest first. A delayed payment is
--   among them once its result is overdue, and so is one whose refunds differ once the other events are.
-- Locks: none.
-- Errors: none.
create or replace function api.payment_unbooked_v1(p_tenant text, p_offset integer, p_limit integer)
returns table (
    id text, tenant text, account text, amount numeric, currency text, cause text, reported_at timestamptz, total bigint
)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select p.payment_id, p.tenant, p.account, e.amount, e.currency, p.cause, p.reported_at, count(*) over ()
    from api.payment as p
    cross join lateral (
        select coalesce(k.price, k.amount) as amount, k.currency from api.payment_event as k
        where k.payment_id = p.payment_id
        order by k.kind = 'paid' desc, k.price is null, k.amount desc nulls last limit 1) as e
    where p.cause is not null and (p_tenant is null or api.payment_is_handled_by(p, p_tenant))
      and p.reported_at > coalesce(p.dismissed_at, '-infinity')
      and (p.cause <> 'unpaid' or p.reported_at < now() - interval '30 days')
      and (p.cause <> 'refunds_differ' or p.reported_at < now() - interval '10 minutes')
    order by p.reported_at, p.payment_id offset p_offset limit p_limit
$$;
