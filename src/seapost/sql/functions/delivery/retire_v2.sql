-- Purpose: retires those of these waiting deliveries that first became due at least `p_age` ago, and returns their
-- event IDs. A redelivery starts the age anew. If `p_event_ids` is null, it takes the oldest 2,000 (RTY-06).
-- `p_hooks` is as in delivery_quarantine_v4 (TSK-06).
-- Locks: with a failure task, the advisory lock "delivery set", shared; the advisory lock "destination", shared; the
-- queue rows, SKIP LOCKED; those of delivery_give_up and task_enqueue_hooks.
-- Errors: SP013 invalid argument; those of task_enqueue_hooks.
create or replace function seapost.delivery_retire_v2(
    p_destination text, p_age interval, p_event_ids uuid[], p_hooks bytea[]
)
returns uuid[]
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set timezone = 'UTC'  -- makes an interval of one day 24 hours in any session time zone
as $$
declare
    v_cutoff constant timestamptz := seapost.clock_now() - p_age;
    v_has_hook constant boolean := '' <> any (p_hooks);
    v_removed uuid[];
begin
    if p_destination is null or (p_age > interval '0') is not true then
        raise exception using errcode = 'SP013', message = 'p_destination must not be null, and p_age must be above 0';
    end if;
    if v_has_hook then
        perform pg_advisory_xact_lock_shared(seapost.delivery_set_lock_key());
    end if;
    perform seapost.destination_read_setting(p_destination);
    if p_event_ids is null then
        p_event_ids := array(
            select r.event_id from seapost.delivery_ready as r
            where r.event_id < seapost.archive_border(v_cutoff) and r.destination = p_destination
              and r.created_at <= v_cutoff
            order by r.event_id limit 2000);
    end if;
    v_removed := array(select seapost.redelivery_dequeue(p_destination, array(
        select r.event_id from seapost.delivery_ready as r
        where r.event_id = any (p_event_ids) and r.destination = p_destination and r.created_at <= v_cutoff
        for update skip locked)));
    if v_removed <> '{}' then
        v_removed := seapost.delivery_give_up(p_destination, v_removed, '{}', 'retire_after_seconds');
    end if;
    if v_has_hook then
        perform seapost.task_enqueue_hooks(p_destination, v_removed, p_event_ids, p_hooks);
    end if;
    return v_removed;
end $$;
