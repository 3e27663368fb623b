-- Purpose: returns the routes that the code of a process declared in the last minute. An event type without
-- routes has the destination `*`.
-- Locks: none.
-- Errors: none.
create or replace function seapost.delivery_set_declared_v1()
returns table (event_type text, schema_version text, destination text)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select distinct d.event_type, d.schema_version, d.destination from seapost.route_difference as d
    where d.kind = 'declared' and d.seen_at > seapost.clock_now() - interval '1 minute'
$$;
