-- Purpose: counts a destination's pending deliveries up to `p_limit`, excluding those whose not-before time is in the
-- future.
-- Locks: none.
-- Errors: none.
create or replace function seapost.destination_backlog(p_destination text, p_limit int)
returns int
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
as $$
declare
    v_now constant timestamptz := seapost.clock_now();
begin
    return (select count(*) from (  -- one branch per partial index
        select from seapost.delivery_ready as r
        where r.destination = p_destination and not r.blocked and not r.scheduled
        union all
        select from seapost.delivery_ready as r
        where r.destination = p_destination and r.order_key is not null and r.blocked and not r.scheduled
        union all
        select from seapost.delivery_ready as r
        where r.destination = p_destination and r.scheduled and r.available_at <= v_now
        limit p_limit) as c);
end $$;
