-- Purpose: ends the waiting and quarantined deliveries of these events with a generation whose outcome is retired, and returns
-- their number. It writes no acknowledgement and no publication (RTY-06).
-- Locks: the queue rows deleted; the caller holds the advisory lock "redelivery".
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
    v_removed constant uuid[] := array(select seapost.redelivery_dequeue(v_destination, p_event_ids));
    v_retired uuid[];
begin
    with retired as (
        insert into seapost.delivery_generation (event_id, destination, generation, job_id, authorization_id, member_id, created_at,
            finished_at, outcome)
        select c.event_id, c.destination, c.generation + 1, p_job.job_id, p_job.authorization_id, c.member_id, v_moment, v_moment, 'retired'
        from seapost.redelivery_candidates_v1(p_job.kind, p_job.selection, p_job.as_of, p_event_ids) as c
        where c.state = 'quarantined' or c.event_id in (select unnest(v_removed))
        returning event_id)
    select coalesce(array_agg(r.event_id), '{}') into v_retired from retired as r;
    update seapost.delivery_generation as g set outcome = 'retired', finished_at = v_moment
    where g.destination = v_destination and g.event_id = any (v_removed) and g.outcome is null;
    delete from seapost.redelivery_envelope as x where x.event_id = any (v_retired) and x.destination = v_destination;
    perform seapost.ordering_release(v_destination, v_retired);
    return cardinality(v_retired);
end $$;
