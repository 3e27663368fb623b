-- Purpose: for each schedule whose turn is free at a destination, the blocked tick that became due first (PER-01).
-- Locks: none.
-- Errors: none.
create or replace function seapost.schedule_next(p_destination text, p_moment timestamptz)
returns uuid[]
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
begin
    return array(
        select w.event_id
        from (select t as turn, r.event_id from seapost.schedule_turn as t
              cross join lateral (
                  select r.event_id from seapost.delivery_ready as r
                  where r.destination = p_destination and r.order_key = '/' || t.seed
                  order by r.revision, r.event_id limit 1) as r
              where t.destination = p_destination offset 0) as w
        where not seapost.schedule_is_held(w.turn, p_moment));
end $$;
