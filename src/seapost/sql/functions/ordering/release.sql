-- Purpose: unblocks the next revision of each finished delivery's key. On an unordered destination, ends the backoff of
-- next revisions that failed with revision_gap (KEY-01, KEY-06).
-- Locks: the advisory lock "destination", shared; the ordering_head rows; the successors' delivery_ready rows.
-- Errors: none.
create or replace function seapost.ordering_release(p_destination text, p_event_ids uuid[])
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
declare
    v_now constant timestamptz := seapost.clock_now();
    v_keys text[];
    v_advanced text[];
begin
    if (seapost.destination_read_setting(p_destination)).ordered then
        with freed as (
            delete from seapost.ordering_head as h
            where h.event_id = any (p_event_ids) and h.destination = p_destination
            returning h.order_key)
        select array_agg(f.order_key) into v_keys from freed as f;
        v_advanced := seapost.ordering_advance(p_destination, v_keys, v_now);
        -- An append may commit before this transaction, and a claim that still sees the old head discards its signal.
        insert into seapost.ordering_signal (destination, order_key)
        select p_destination, k.order_key
        from (select unnest(v_keys) except select unnest(v_advanced)) as k (order_key);
    else
        perform from seapost.delivery_ready as r where r.destination = p_destination and r.order_key is not null
        order by r.order_key limit 1;
        if not found then
            return;
        end if;
        update seapost.delivery_ready as u set available_at = v_now
        where u.available_at > v_now and u.ctid = any (array(
            select n.row_id
            from unnest(p_event_ids) as e (event_id)
            cross join lateral seapost.ordering_key_of(e.event_id) as k
            cross join lateral (
                select r.ctid as row_id from seapost.delivery_ready as r
                where r.destination = p_destination and r.order_key = k.order_key and r.revision > k.revision
                order by r.revision limit 1 for update skip locked) as n));
    end if;
    perform seapost.outbox_notify_sleepers(array[p_destination]);
end $$;
