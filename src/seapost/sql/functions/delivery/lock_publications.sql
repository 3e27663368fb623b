-- Purpose: takes the publication locks of those events that are leased to the destination by one of these routes, and
-- returns their IDs, or null if there are none (AMB-47).
-- Locks: an advisory lock per event, in key order.
-- Errors: none.
create or replace function seapost.delivery_lock_publications(
    p_destination text, p_event_ids uuid[], p_member_ids int[]
)
returns uuid[]
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set plan_cache_mode = force_generic_plan
as $$
declare
    v_shared uuid[];
begin
    select array_agg(l.event_id) into v_shared from seapost.delivery_lease as l
    where l.event_id = any (p_event_ids) and l.destination = p_destination and l.member_id = any (p_member_ids);
    if v_shared is not null then
        perform pg_advisory_xact_lock(k.key)
        from (select hashtextextended('seapost.publication/' || s.event_id::text, 0) as key
              from unnest(v_shared) as s (event_id) order by 1 offset 0) as k;
    end if;
    return v_shared;
end $$;
