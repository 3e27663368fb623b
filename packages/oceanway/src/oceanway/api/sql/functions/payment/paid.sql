-- Purpose: what was paid and when, with the price, tax and discount of the checkout if there is one. Null while unpaid.
-- Locks: none.
-- Errors: none.
create or replace function api.payment_paid(p_payment text)
returns api.payment_event
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select jsonb_populate_record(c, jsonb_build_object('amount', e.amount, 'created_at', e.created_at))
    from api.payment_event as e join api.payment_event as c using (payment_id)
    where e.payment_id = p_payment and e.kind = 'paid' and c.kind in ('paid', 'unpaid')
    order by e.price is null, e.created_at, c.discount is null, c.price is null, c.obstacle is null, c.event_id limit 1
$$;
