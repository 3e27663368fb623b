-- Purpose: makes the running attempts of the job's deliveries among these events their last, so that
-- redelivery_end_marked retires those that fail. Returns their event IDs. It deletes the marks of attempts that have
-- succeeded (RTY-06).
-- Locks: the delivery_lease rows, SKIP LOCKED, so an attempt ends either before its mark is made or after it is
-- committed. The caller holds the advisory lock "redelivery".
-- Errors: none.
create or replace function seapost.redelivery_mark_running(p_job seapost.redelivery_job, p_event_ids uuid[])
returns uuid[]
language plpgsql
set search_path = pg_catalog, pg_temp
set jit = off
as $$
declare
    v_destination constant text := p_job.selection ->> 'destination';
    v_running uuid[];
begin
    delete from seapost.last_attempt as m
    where not exists (select from seapost.delivery_lease as l
                      where l.event_id = m.event_id and l.destination = m.destination and l.attempt_id = m.attempt_id);
    with running as materialized (
        select l.event_id, l.attempt_id from seapost.delivery_lease as l
        where l.destination = v_destination and l.event_id = any (array(
            select c.event_id
            from seapost.redelivery_candidates_v1(p_job.kind, p_job.selection, p_job.as_of, p_event_ids) as c))
        for update skip locked),
    marked as (
        insert into seapost.last_attempt (event_id, attempt_id, destination, job_id, authorization_id)
        select r.event_id, r.attempt_id, v_destination, p_job.job_id, p_job.authorization_id from running as r
        on conflict do nothing)
    select array(select r.event_id from running as r) into v_running;
    return v_running;
end $$;
