-- Purpose: up to `p_limit` of a destination's scheduled deliveries, in any order. Their index has no event ID, and in
-- its order each row may be on another page. So the index only gives the last due time, and the planner may then read
-- each page of the table once.
-- Locks: none.
-- Errors: none.
create or replace function seapost.delivery_scheduled(p_destination text, p_limit int)
returns setof uuid
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = on
set enable_sort = off
set plan_cache_mode = force_custom_plan
set jit = off
as $$
declare
    v_last constant timestamptz := (
        select r.available_at from seapost.delivery_ready as r
        where r.destination = p_destination and r.scheduled order by r.available_at offset p_limit - 1 limit 1);
begin
    return query
    select r.event_id from seapost.delivery_ready as r
    where r.destination = p_destination and r.scheduled and r.available_at <= coalesce(v_last, 'infinity')
    limit p_limit;
end $$;
