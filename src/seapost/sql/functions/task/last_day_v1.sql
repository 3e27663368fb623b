-- Purpose: when the last day of task_ended_v1 begins: at the full hour 24 to 25 hours ago. If this database had events
-- before it could count successes, and that began later, `counted_since` says when (TSK-39).
-- Locks: none.
-- Errors: none.
create or replace function seapost.task_last_day_v1(out since timestamptz, out counted_since timestamptz)
returns record
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    since := date_trunc('hour', seapost.clock_now() - interval '24 hours', 'UTC');
    select m.applied_at into counted_since from seapost.schema_migration as m
    where m.name = 'task_figures' and m.applied_at > since
      and (select e.created_at from seapost.event as e order by e.event_id limit 1) < m.applied_at;
end $$;
