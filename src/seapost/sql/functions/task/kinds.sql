-- Purpose: counts those of these events that are stored jobs by task, with the earliest time in their IDs.
-- Locks: none.
-- Errors: none.
create or replace function seapost.task_kinds(p_event_ids uuid[])
returns table (aggregate_kind text, jobs bigint, enqueued_from timestamptz)
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set plan_cache_mode = force_generic_plan
set jit = off
as $$
declare  -- the bounds leave out the other partitions
    v_first constant uuid := (select unnest(p_event_ids) order by 1 limit 1);
    v_last constant uuid := (select unnest(p_event_ids) order by 1 desc limit 1);
begin
    return query
    select e.aggregate_kind::text, count(*),
        seapost.retention_moment((select unnest(array_agg(e.event_id)) order by 1 limit 1))
    from seapost.event as e
    where e.event_id = any (p_event_ids) and e.event_id between v_first and v_last
      and (starts_with(e.event_type, 'seapost.tasks.') or starts_with(e.event_type, 'django.tasks.'))
    group by e.aggregate_kind;
end $$;
