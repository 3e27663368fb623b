-- Purpose: whether a name is the unique key of a job, which ends in a digest (TSK-07).
-- Locks: none.
-- Errors: none.
create or replace function seapost.task_has_key(p_named seapost.named_event)
returns boolean
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan
as $$
begin
    return p_named.name ~ '/[0-9a-f]{64}$' and exists (
        select from seapost.event as e
        where e.event_id = p_named.event_id and e.event_type ~ '^(seapost|django)[.]tasks[.]');
end $$;
