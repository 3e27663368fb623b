-- Purpose: returns those of the chosen rows that a claim may lease. A tick takes its schedule's turn, or is blocked
-- under a key that no event can have, until schedule_release frees it. That key also makes an acknowledgement wake the
-- dispatchers. With `p_in_order`, a tick leaves a free turn to the previous tick if that is due before it (PER-01).
-- Locks: the schedule_turn rows, in order. The caller has locked the delivery_ready rows.
-- Errors: none.
create or replace function seapost.schedule_admit(
    p_setting seapost.destination_setting, p_row_ids tid[], p_moment timestamptz, p_in_order boolean
)
returns tid[]
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
declare
    v_tick record;
    v_turn seapost.schedule_turn;
begin
    for v_tick in
        select r.ctid as row_id, r.member_id, r.suspect, r.available_at, k.* from seapost.delivery_ready as r
        cross join lateral (select k.* from seapost.schedule_tick as k where k.event_id = r.event_id offset 0) as k
        where r.ctid = any (p_row_ids) and r.member_id + 0 = any (p_setting.tick_members)  -- not by an index
        order by k.seed, r.available_at, r.event_id
    loop
        if v_tick.seed is distinct from v_turn.seed then
            insert into seapost.schedule_turn (destination, seed) values (p_setting.destination, v_tick.seed)
            on conflict do nothing;
            select t.* into v_turn from seapost.schedule_turn as t
            where t.destination = p_setting.destination and t.seed = v_tick.seed for update;
            -- The claim misses the previous tick if another claim has locked it, or if the turn was still held when
            -- schedule_release looked. One that a claim of this kind could not take does not count.
            if not seapost.schedule_is_held(v_turn, p_moment) and not (p_in_order and exists (
                select from (select r.* from seapost.delivery_ready as r  -- OFFSET 0 makes it probe the primary key
                             where r.destination = p_setting.destination and r.event_id = (
                                 select k.event_id from seapost.schedule_tick as k
                                 where k.seed = v_tick.seed and k.event_id < v_tick.event_id order by 1 desc limit 1)
                             offset 0) as r
                where r.available_at <= v_tick.available_at and (not r.blocked or r.order_key = '/' || v_tick.seed)
                  and r.member_id = v_tick.member_id and r.suspect = v_tick.suspect))
            then
                v_turn.event_id := v_tick.event_id;
            end if;
        end if;
        if v_tick.event_id = v_turn.event_id then
            -- After an overrun, the period counts from the end of the last, or the delays of polling would add up.
            update seapost.schedule_turn as t
            set event_id = v_tick.event_id, held_until = coalesce(v_tick.period + case
                when t.held_until between p_moment - interval '10 seconds' and p_moment
                 and seapost.schedule_is_held(t, '-infinity') then t.held_until else p_moment end, 'infinity')
            where t.destination = p_setting.destination and t.seed = v_tick.seed;
        else
            update seapost.delivery_ready as r
            set blocked = true, order_key = '/' || v_tick.seed, revision = extract(epoch from r.available_at) * 1000
            where r.ctid = v_tick.row_id;
            p_row_ids := array_remove(p_row_ids, v_tick.row_id);
            perform pg_notify('seapost', p_setting.destination);  -- the claim is short, although more may be due
        end if;
    end loop;
    return p_row_ids;
end $$;
