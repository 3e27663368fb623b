-- Purpose: whether an operator has retired a job during the attempt that still runs. One of Celery's tasks then
-- stores no retry, which would be another job (RTY-06).
-- Locks: none.
-- Errors: none.
create or replace function seapost.task_is_last_v1(p_event_id uuid)
returns boolean
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
begin
    return exists (
        select from seapost.last_attempt as m
        join seapost.delivery_lease as l on l.event_id = p_event_id and l.attempt_id = m.attempt_id
        where m.event_id = p_event_id);
end $$;
