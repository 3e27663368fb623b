-- Purpose: what a resumable task needs for its next step, as a JSON array: the number of its committed steps, their
-- checkpoint, the attempt that has its lease, and whether it is cancelled. Null if this database has no such job
-- (TSK-10).
-- Locks: none.
-- Errors: none.
create or replace function seapost.task_resume_v1(p_event_id uuid, p_destination text)
returns text
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
begin
    return (
        select json_build_array(coalesce(p.steps, 0), p.place,
            (select l.attempt_id from seapost.delivery_lease as l
             where l.event_id = p_event_id and l.destination = p_destination),
            exists (select from seapost.task_cancellation as c where c.event_id = p_event_id))
        from seapost.event as e left join seapost.task_place as p on p.event_id = p_event_id
        where e.event_id = p_event_id and e.event_type ~ '^(seapost|django)[.]tasks[.]');
end $$;
