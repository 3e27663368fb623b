-- Purpose: those of these jobs that have a checkpoint, which only a resumable task may continue (TSK-10).
-- Locks: none.
-- Errors: none.
create or replace function seapost.task_placed_v1(p_event_ids uuid[])
returns setof uuid
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
begin
    return query select p.event_id from seapost.task_place as p where p.event_id = any (p_event_ids);
end $$;
