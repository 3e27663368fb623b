-- Purpose: for operators, a job's kept value or why that is missing, and the jobs of its failure task, oldest first
-- (TSK-08). `ended_by` and `ended_case` are set if it was retired or cancelled during the attempt that still runs.
-- `later` is the latest job of its unique key, if that is another. A failure task's job has the failed one as its
-- causation, and was appended by a statement that ended that one. Appends maintain no index for that, so it examines
-- the 2,500 events on each side of the last five endings; its ID has its worker's time.
-- Locks: none.
-- Errors: none.
create or replace function seapost.task_inspect_v1(
    p_event_id uuid, out value text, out problem text, out hooks uuid[], out ended_by text, out ended_case text,
    out later uuid
)
returns record
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
declare
    v_type constant text := (select e.event_type from seapost.event as e where e.event_id = p_event_id);
    v_member constant bytea := convert_to(format('"correlation":{"causationId":"%s"', p_event_id), 'UTF8');
begin
    select r.value, r.problem into value, problem from seapost.task_result as r where r.event_id = p_event_id;
    select a.operator_name, a.case_id into ended_by, ended_case
    from seapost.last_attempt as m
    join seapost.delivery_lease as l on l.event_id = p_event_id and l.attempt_id = m.attempt_id
    join seapost.redelivery_authorization as a on a.authorization_id = m.authorization_id
    where m.event_id = p_event_id;
    select l.event_id into later
    from seapost.named_event as n join seapost.named_event as l on l.name = n.name and l.is_latest
    where n.event_id = p_event_id and not n.is_latest and seapost.task_has_key(n);
    hooks := array(
        select distinct near.event_id
        from (select f.finished_at from seapost.delivery_attempt_finish as f
              where f.event_id = p_event_id and f.outcome = 3
              union
              select g.finished_at from seapost.delivery_generation as g
              where g.event_id = p_event_id and g.outcome = 'retired'
              order by 1 desc limit 5) as ending
        cross join seapost.archive_border(ending.finished_at) as b (id)
        cross join lateral (
            (select e.event_id, e.event_type, e.created_at, e.envelope from seapost.event as e
             where e.event_id < b.id order by e.event_id desc limit 2500)
            union all
            (select e.event_id, e.event_type, e.created_at, e.envelope from seapost.event as e
             where e.event_id >= b.id order by e.event_id limit 2500)) as near
        where near.event_type = v_type and near.created_at >= ending.finished_at
          and position(v_member in substring(near.envelope for 1024)) > 0
        order by 1);
end $$;
