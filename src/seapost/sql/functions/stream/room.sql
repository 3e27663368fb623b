-- Purpose: how many of `p_count` events of these kinds fit into the backlogs of their destinations. Counting a backlog
-- reads it, so one count also serves later calls, until they have added a quarter to it.
-- Locks: the caller holds the subscription's row.
-- Errors: none.
create or replace function seapost.stream_room(p_stream text, p_kinds text[], p_count int, p_backlog_max int)
returns int
language plpgsql
set search_path = pg_catalog, pg_temp
set jit = off
set plan_cache_mode = force_generic_plan
as $$
declare
    v_destinations text[] := array(
        select distinct unnest(k.destinations) from seapost.stream_kinds as k where k.kind = any (p_kinds));
    v_room int;
    v_backlog int;
begin
    update seapost.stream_subscription as s set room = s.room - p_count
    where s.stream = p_stream and s.room >= p_count and s.room_destinations @> v_destinations;
    if found then
        return p_count;
    end if;
    select greatest(0, min(d.most - d.backlog)), max(d.backlog) into v_room, v_backlog
    from (select m.most, seapost.destination_backlog(n.destination, m.most) as backlog
          from unnest(v_destinations) as n (destination)
          left join seapost.backpressure_limit as b on b.destination = n.destination and b.action <> 'off'
          cross join lateral (select least(p_backlog_max, b.watermark)::int) as m (most) offset 0) as d;
    update seapost.stream_subscription as s
    set room = greatest(0, least(v_room, v_backlog / 4) - p_count), room_destinations = v_destinations
    where s.stream = p_stream and (s.room > 0 or v_backlog / 4 > p_count);
    return least(v_room, p_count);
end $$;
