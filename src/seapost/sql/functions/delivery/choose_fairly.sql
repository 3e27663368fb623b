-- Purpose: chooses and locks up to `p_limit` due deliveries of a destination that has tenant shards (F23). Each shard
-- with due deliveries gets an equal share, oldest first. Further rounds divide the remainder among the shards that have
-- more, and resume where the previous round ended, so no row is read twice. If the limit is too small for all shards,
-- they are served starting at `p_first_lane`, which the caller rotates. The result interleaves the shards, so that a
-- byte limit affects them equally. The members in `p_full` are passed over.
-- Locks: the chosen delivery_ready rows, SKIP LOCKED.
-- Errors: none.
create or replace function seapost.delivery_choose_fairly(
    p_destination text, p_limit int, p_suspects boolean, p_lanes int, p_first_lane int,
    p_low timestamptz[], p_moment timestamptz, p_full int[]
)
returns tid[]
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set plan_cache_mode = force_generic_plan  -- otherwise every call is replanned for its array lengths
as $$
declare
    v_left int := p_limit;
    v_share int;
    v_row_ids tid[] := '{}';
    v_round tid[];
    -- The shards that may have more rows, in serving order, and the index key at which each scan resumes.
    v_lanes int[] := array(
        select (s.step + p_first_lane) % p_lanes from generate_series(0, p_lanes - 1) as s (step) order by s.step);
    v_available timestamptz[] := array(
        select coalesce(p_low[l.lane + 1], '-infinity') from unnest(v_lanes) with ordinality as l (lane, ordinal)
        order by l.ordinal);
    v_created timestamptz[] := array_fill('-infinity'::timestamptz, array[p_lanes]);
    v_events uuid[] := array_fill('00000000-0000-0000-0000-000000000000'::uuid, array[p_lanes]);
begin
    while v_left > 0 and cardinality(v_lanes) > 0 loop
        v_share := greatest(1, v_left / cardinality(v_lanes));
        with found as materialized (
            select h.ordinal, h.lane, r.row_id, r.available_at, r.created_at, r.event_id
            from unnest(v_lanes, v_available, v_created, v_events)
                with ordinality as h (lane, available_at, created_at, event_id, ordinal)
            cross join lateral (
                select r.ctid as row_id, r.available_at, r.created_at, r.event_id
                from seapost.delivery_ready as r
                where r.destination = p_destination and r.suspect = p_suspects and r.lane = h.lane
                  and r.available_at <= p_moment and not r.blocked and not r.scheduled and r.member_id <> all (p_full)
                  and (r.available_at, r.created_at, r.event_id) > (h.available_at, h.created_at, h.event_id)
                order by r.available_at, r.created_at, r.event_id
                limit v_share
                for update skip locked) as r
            limit v_left),
        ends as (
            select distinct on (f.ordinal) f.ordinal, f.lane, f.available_at, f.created_at, f.event_id,
                count(*) over (partition by f.ordinal) as number
            from found as f
            order by f.ordinal, f.available_at desc, f.created_at desc, f.event_id desc)
        select (select array_agg(f.row_id order by f.place, f.ordinal)
                from (select f.row_id, f.ordinal, row_number() over (
                          partition by f.ordinal order by f.available_at, f.created_at, f.event_id) as place
                      from found as f) as f),
            array_agg(e.lane order by e.ordinal), array_agg(e.available_at order by e.ordinal),
            array_agg(e.created_at order by e.ordinal), array_agg(e.event_id order by e.ordinal)
        into v_round, v_lanes, v_available, v_created, v_events
        from ends as e
        where e.number = v_share;
        v_row_ids := v_row_ids || v_round;
        v_left := p_limit - cardinality(v_row_ids);
    end loop;
    return v_row_ids;
end $$;
