-- Purpose: counts those of these events that are stored jobs by task, with the earliest time in their IDs.
-- Locks: none.
-- Errors: none.
create or replace function seapost.task_kinds(p_event_ids uuid[])
returns table (aggregate_kind text, jobs bigint, enqueued_from timestamptz)
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set plan_cache_mode = force_generic_plan
set jit = off
as $$
begin
    return query
    select g.kind::text, sum(g.number)::bigint, seapost.retention_moment(min(g.first_id)::uuid)
    from (select e.event_type, e.aggregate_kind as kind, count(*) as number, min(u.id::text collate "C") as first_id
          from unnest(p_event_ids) as u (id)
          cross join lateral (  -- LIMIT keeps one index probe for each
              select e.event_type, e.aggregate_kind from seapost.event as e where e.event_id = u.id limit 1) as e
          group by 1, 2 offset 0) as g
    where g.event_type ~ '^(seapost|django)[.]tasks[.]'
    group by g.kind;
end $$;
