-- Purpose: retires the job's waiting and quarantined deliveries among these events, and returns their number (RTY-06).
-- With `moveTo`, it replays them to that destination with their delay, except those that have a receipt here.
-- Locks: the advisory lock "destination", shared; the queue rows, SKIP LOCKED; those of redelivery_end; the caller
-- holds the advisory lock "redelivery".
-- Errors: SP071 that destination cannot take an event.
create or replace function seapost.redelivery_retire(p_job seapost.redelivery_job, p_event_ids uuid[])
returns bigint
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_destination constant text := p_job.selection ->> 'destination';
    v_target constant text := p_job.selection ->> 'moveTo';
    v_removed uuid[];
    v_moved uuid[];
begin
    perform seapost.destination_read_setting(v_destination);
    v_removed := array(select seapost.redelivery_dequeue(v_destination, array(
        select r.event_id from seapost.delivery_ready as r
        where r.destination = v_destination and r.event_id = any (array(
            select c.event_id
            from seapost.redelivery_candidates_v1(p_job.kind, p_job.selection, p_job.as_of, array(
                select w.event_id from seapost.delivery_ready as w
                where w.destination = v_destination and w.event_id = any (p_event_ids))) as c))
        for update skip locked)));  -- waiting could deadlock with a dispatcher
    v_removed := seapost.redelivery_end(v_destination, v_removed, array(
        select c.event_id
        from seapost.redelivery_candidates_v1(p_job.kind, p_job.selection, p_job.as_of, p_event_ids) as c
        where c.state = 'quarantined'), p_job.job_id, p_job.authorization_id);
    if v_target is not null then
        v_moved := array(
            select s.event_id
            from seapost.redelivery_state(v_removed, array_fill(v_destination, array[cardinality(v_removed)])) as s
            join seapost.delivery_set_member as m on m.member_id = s.member_id
            where not exists (select from seapost.inbox_receipt as i
                              where i.consumer = m.consumer_name and i.event_id = s.event_id offset 0));
        update seapost.kept_delay as y set is_retired = false where y.event_id = any (v_moved);
        p_job.kind := 'replay';
        p_job.selection := jsonb_build_object('destination', v_target, 'undelivered', true);
        perform seapost.redelivery_open(p_job, v_moved, '{}');
        delete from seapost.kept_delay as y where y.event_id = any (v_moved);
        if exists (select from seapost.redelivery_state(v_moved, array_fill(v_target, array[cardinality(v_moved)])) as s
                   where coalesce(s.state, 'retired') = 'retired') then
            raise exception using errcode = 'SP071', message = format(
                '%s cannot take one of these events, so the batch stays; a replay''s preview says why', v_target);
        end if;
    end if;
    return cardinality(v_removed);
end $$;
