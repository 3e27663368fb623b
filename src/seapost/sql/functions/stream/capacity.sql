-- Purpose: how many of `p_count` events of these kinds fit into the backlogs of their destinations. Counting a backlog
-- reads it, so one count also serves later calls, until they have added a quarter to it.
-- Locks: the caller holds the subscription's row.
-- Errors: none.
create or replace function seapost.stream_capacity(
    p_stream text, p_kinds text[], p_withheld text[], p_count int, p_backlog_max int
)
returns int
language plpgsql
set search_path = pg_catalog, pg_temp
set jit = off
set plan_cache_mode = force_generic_plan
as $$
declare
    v_destinations text[] := array(
        select unnest(k.destinations) from seapost.stream_kinds as k where k.kind = any (p_kinds)
        except select unnest(p_withheld));
    v_capacity int;
    v_backlog int;
begin
    update seapost.stream_subscription as s set capacity = s.capacity - p_count
    where s.stream = p_stream and s.capacity >= p_count and s.capacity_destinations @> v_destinations;
    if found then
        return p_count;
    end if;
    select greatest(0, coalesce(min(d.most - d.backlog), p_count)), coalesce(max(d.backlog), 0)
    into v_capacity, v_backlog
    from (select m.most, seapost.destination_backlog(n.destination, m.most) as backlog
          from unnest(v_destinations) as n (destination)
          left join seapost.backpressure_limit as b on b.destination = n.destination and b.action <> 'off'
          cross join lateral (select least(p_backlog_max, b.watermark)::int) as m (most) offset 0) as d;
    update seapost.stream_subscription as s
    set capacity = greatest(0, least(v_capacity, v_backlog / 4) - p_count), capacity_destinations = v_destinations
    where s.stream = p_stream and (s.capacity > 0 or v_backlog / 4 > p_count);
    return least(v_capacity, p_count);
end $$;
