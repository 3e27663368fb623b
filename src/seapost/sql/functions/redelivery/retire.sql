-- Purpose: ends the job's waiting and quarantined deliveries among these events with a generation whose outcome is
-- retired, frees their keys and returns their number. It writes no acknowledgement and no publication (RTY-06).
-- Locks: the advisory lock "destination", shared; the queue rows, SKIP LOCKED; the caller holds the advisory lock
-- "redelivery".
-- Errors: none.
create or replace function seapost.redelivery_retire(p_job seapost.redelivery_job, p_event_ids uuid[])
returns bigint
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_moment constant timestamptz := seapost.clock_now();
    v_destination constant text := p_job.selection ->> 'destination';
    v_is_ordered constant boolean := (seapost.destination_read_setting(v_destination)).ordered;
    v_removed constant uuid[] := array(select seapost.redelivery_dequeue(v_destination, array(
        select r.event_id from seapost.delivery_ready as r
        where r.destination = v_destination and r.event_id = any (array(
            select c.event_id
            from seapost.redelivery_candidates_v1(p_job.kind, p_job.selection, p_job.as_of, p_event_ids) as c))
        for update skip locked)));  -- waiting could deadlock with a dispatcher
    v_retired uuid[];
begin
    insert into seapost.kept_delay (event_id, not_before, is_retired)
    select d.event_id, max(d.not_before), true from seapost.delivery as d
    where d.event_id = any (v_removed) and d.not_before > v_moment group by d.event_id
    on conflict do nothing;
    with retired as (
        insert into seapost.delivery_generation (event_id, destination, generation, job_id, authorization_id,
            member_id, created_at, finished_at, outcome)
        select c.event_id, c.destination, c.generation + 1, p_job.job_id, p_job.authorization_id, c.member_id, v_moment,
            v_moment, 'retired'
        from seapost.redelivery_candidates_v1(p_job.kind, p_job.selection, p_job.as_of, p_event_ids) as c
        where c.state = 'quarantined' or c.event_id in (select unnest(v_removed))
        returning event_id)
    select coalesce(array_agg(r.event_id), '{}') into v_retired from retired as r;
    update seapost.delivery_generation as g set outcome = 'retired', finished_at = v_moment
    where g.destination = v_destination and g.event_id = any (v_removed) and g.outcome is null;
    delete from seapost.redelivery_envelope as x where x.event_id = any (v_retired) and x.destination = v_destination;
    perform seapost.ordering_release(v_destination, v_retired);
    -- A concurrent claim may choose a removed delivery as its key's head, and use up the key's signal.
    insert into seapost.ordering_signal (destination, order_key)
    select distinct v_destination, k.order_key
    from unnest(v_removed) as u (event_id)
    cross join lateral seapost.ordering_key_of(u.event_id) as k where v_is_ordered;
    return cardinality(v_retired);
end $$;
