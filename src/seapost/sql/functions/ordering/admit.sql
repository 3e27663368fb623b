-- Purpose: consumes up to 10,000 signals and chooses a head for each of their keys. A pending head is replaced by a
-- lower revision that arrived after it (KEY-03, KEY-04).
-- Locks: the advisory lock "ordering" of the destination, without waiting; the signals; pending heads, SKIP LOCKED.
-- Errors: SP012 wrong isolation level.
create or replace function seapost.ordering_admit(p_destination text, p_moment timestamptz)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
declare
    v_signals_max constant int := 10000;
    v_signals int;
    v_keys text[];
    v_superseded uuid[];
begin
    if current_setting('transaction_isolation') <> 'read committed' then
        raise exception using errcode = 'SP012',
            message = 'an ordered destination must be claimed in a READ COMMITTED transaction';
    end if;
    if not pg_try_advisory_xact_lock(hashtextextended('seapost.ordering/' || p_destination, 0)) then
        return;
    end if;
    with consumed as (
        delete from seapost.ordering_signal as d
        where d.ctid = any (array(select s.ctid from seapost.ordering_signal as s
                                  where s.destination = p_destination order by s.signal_id limit v_signals_max))
        returning d.order_key)
    select array_agg(distinct c.order_key), count(*) into v_keys, v_signals from consumed as c;
    if v_keys is null then
        return;
    end if;
    select array_agg(p.event_id) into v_superseded
    from (select h.event_id from seapost.ordering_head as h
          where h.destination = p_destination and h.order_key = any (v_keys) and h.revision > (
              select r.revision from seapost.delivery_ready as r
              where r.destination = p_destination and r.order_key = h.order_key order by r.revision limit 1)
          offset 0) as y
    cross join lateral (
        select r.event_id from seapost.delivery_ready as r
        where r.event_id = y.event_id and r.destination = p_destination for update skip locked) as p;
    if v_superseded is not null then
        perform seapost.ordering_enqueue(p_destination, v_superseded);
    end if;
    perform seapost.ordering_advance(p_destination, v_keys, p_moment);
    if v_signals = v_signals_max then
        perform pg_notify('seapost', p_destination);
    end if;
end $$;
