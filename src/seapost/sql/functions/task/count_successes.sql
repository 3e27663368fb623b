-- Purpose: moves a queue's rows of task_success into the counts of their tasks and hours, and deletes old hours. One
-- call takes about 200,000 jobs, so that a backlog cannot make every heartbeat time out (TSK-39).
-- Locks: the advisory lock "task hours" of the destination, tried once; its task_success and task_hour rows.
-- Errors: none.
create or replace function seapost.task_count_successes(p_destination text)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_oldest constant timestamptz := seapost.clock_now() - interval '25 hours';
begin
    if not pg_try_advisory_xact_lock(hashtextextended('seapost.task_hour/' || p_destination, 0)) then
        return;
    end if;
    with taken as (
        delete from seapost.task_success as s where s.ctid = any (array(
            select w.row_id
            from (select o.ctid as row_id, sum(cardinality(o.event_ids)) over (
                      order by o.acknowledged_at, o.attempt_id rows unbounded preceding) as jobs
                  from seapost.task_success as o where o.destination = p_destination
                  order by o.acknowledged_at, o.attempt_id limit 20000) as w
            where w.jobs <= 200000))
        returning date_trunc('hour', s.acknowledged_at, 'UTC') as hour_at, s.event_ids)
    insert into seapost.task_hour as h (hour_at, destination, aggregate_kind, succeeded, enqueued_from)
    select t.hour_at, p_destination, k.aggregate_kind, k.jobs, k.enqueued_from
    from (select d.hour_at, array(select unnest(t.event_ids) from taken as t where t.hour_at = d.hour_at) as event_ids
          from (select distinct hour_at from taken) as d offset 0) as t
    cross join seapost.task_kinds(t.event_ids) as k
    on conflict (hour_at, destination, aggregate_kind) do update
    set succeeded = h.succeeded + excluded.succeeded, enqueued_from = least(h.enqueued_from, excluded.enqueued_from);
    delete from seapost.task_hour as h where h.hour_at < v_oldest and h.destination = p_destination;
end $$;
