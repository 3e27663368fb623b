-- Purpose: returns the attempts that cannot be purged: they have an open conflict, or an event that is still in the
--   outbox.
-- Locks: none.
-- Errors: none.
create or replace function gateway.retention_in_use_v1(p_keys text[])
returns setof text
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select s.execution_attempt_id from gateway.availability_snapshot as s
    where s.execution_attempt_id = any (p_keys)
      and exists (select from seapost.event as e where e.event_id = s.current_changed_event_id offset 0)
    union
    select c.execution_attempt_id from gateway.evidence_conflict as c
    where c.execution_attempt_id = any (p_keys) and c.repaired_at is null
    union
    select c.execution_attempt_id from gateway.binding_conflict as c
    where c.execution_attempt_id = any (p_keys) and c.repaired_at is null
$$;
