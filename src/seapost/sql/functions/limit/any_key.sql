-- Purpose: whether a delivery in the queue has a limit key that begins with `p_prefix`, by one index probe. There may
-- be no row in place of false. The function has no settings, so that the planner inlines it.
-- Locks: none.
-- Errors: none.
create or replace function seapost.limit_any_key(p_destination text, p_prefix text)
returns table (is_found boolean)
language sql
stable
as $$
    select pg_catalog.starts_with(r.order_key, p_prefix) from seapost.delivery_ready as r
    where r.destination = p_destination and r.order_key > p_prefix order by r.order_key limit 1
$$;
