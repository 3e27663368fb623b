-- Purpose: the booked payment of an account that a stored reference names by its payment intent or checkout, or null.
--   A reference that has another entry of its own names no payment.
-- Locks: none.
-- Errors: none.
create or replace function api.payment_named(p_account text, p_reference text)
returns api.payment
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select p from api.payment_event as e join api.payment as p using (payment_id)
    where regexp_replace(p_reference, '^.*[|]', '') in (e.payment_id, e.subject) and e.kind in ('paid', 'unpaid')
      and p.account = p_account and p.amount is not null
      and not exists (select from billing.deposit as d where d.deposit_ref = p_reference and d.deposit_ref <> p.top_up)
    limit 1
$$;
