-- Purpose: makes the pending deliveries of these destinations due earlier, for seapost.testing. No role is granted it.
-- Locks: the delivery_ready rows.
-- Errors: none.
create or replace function seapost.destination_shorten_waits(p_destinations text[], p_seconds double precision)
returns void
language sql
set search_path = pg_catalog, pg_temp
as $$
    update seapost.delivery_ready as r set available_at = r.available_at - make_interval(secs => p_seconds)
    where r.destination = any (p_destinations)
$$;
