-- Purpose: those of these jobs that task_cancel_v1 has accepted. None of them may start again (DLV-33).
-- Locks: none.
-- Errors: none.
create or replace function seapost.task_cancelled_v1(p_event_ids uuid[])
returns setof uuid
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
begin
    return query select c.event_id from seapost.task_cancellation as c where c.event_id = any (p_event_ids);
end $$;
