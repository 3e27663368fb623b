-- Purpose: on an ordered destination, blocks these pending deliveries until each is the lowest revision of its key. Any
-- head among them stops being the head. Returns the keys. The caller has inserted or locked the delivery_ready rows
-- (KEY-04). The events of a stream's restored producer follow those that it has lost (STR-07).
-- Locks: the advisory lock "destination", shared; the delivery_ready and ordering_head rows.
-- Errors: none.
create or replace function seapost.ordering_enqueue(p_destination text, p_event_ids uuid[])
returns text[]
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
declare
    v_keys text[];
begin
    if (seapost.destination_read_setting(p_destination)).ordered is not true then
        return null;
    end if;
    with queued as (
        update seapost.delivery_ready as r
        set blocked = true,
            (order_key, revision) = (
                select k.order_key, greatest(k.revision, (
                    select max(l.revision) from seapost.stream_lost_revision as l
                    where l.order_key = k.order_key collate "C" and l.event_id < r.event_id))
                from seapost.ordering_key_of(r.event_id) as k)
        where r.event_id = any (p_event_ids) and r.destination = p_destination
        returning r.event_id, r.order_key),
    demoted as (
        delete from seapost.ordering_head as h
        where h.event_id = any (array(select q.event_id from queued as q)) and h.destination = p_destination)
    select array_agg(distinct q.order_key) into v_keys from queued as q;
    insert into seapost.ordering_signal (destination, order_key) select p_destination, unnest(v_keys);
    return v_keys;
end $$;
