-- Purpose: the events of a payment, and of those that an operator has attached to it.
-- Locks: none.
-- Errors: none.
create or replace function api.payment_events(p_payment text)
returns setof api.payment_event
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select e.* from api.payment as p join api.payment_event as e using (payment_id)
    where p_payment in (p.payment_id, p.part_of)
$$;
